package main

import (
	"crypto/tls"
	"crypto/x509/pkix"
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"trine/internal/protocol/rabbitmq/stream/wire"
	"trine/internal/server/certtest"
)

// advertisedStreamAddress opens a stream connection, and returns the address that the node advertises on it.
func advertisedStreamAddress(t *testing.T, c net.Conn) string {
	t.Helper()
	defer c.Close()
	c.SetDeadline(time.Now().Add(30 * time.Second))
	b := wire.Begin(nil, wire.SaslAuthenticate).Uint32(1).Text("PLAIN").Bytes([]byte("\x00guest\x00guest")).End()
	b = wire.Begin(b, wire.Tune).Uint32(0).Uint32(0).End()
	b = wire.Begin(b, wire.Open).Uint32(2).Text("/").End()
	c.Write(wire.Begin(b, wire.Close).Uint32(3).Code(wire.OK).Text("").End())
	responses, err := io.ReadAll(c)
	for len(responses) > 0 && err == nil {
		var frame []byte
		if frame, responses, err = wire.Cut(responses, 1<<20); frame == nil {
			break
		}
		if r := (wire.Reader{B: frame}); wire.Key(r.Uint16()) == wire.Open|wire.Response {
			r.Take(8)
			properties := r.Properties()
			return net.JoinHostPort(properties.Get("advertised_host"), properties.Get("advertised_port"))
		}
	}
	t.Fatalf("no response to Open (%v)", err)
	return ""
}

func TestStreamListenerFollowsAMQPOverTLS(t *testing.T) {
	t.Parallel()
	const host = "127.0.219.1"
	cert, key := certtest.NewAuthority(t, "servers").Sign(2, pkix.Name{CommonName: "node"})
	startOn(t, host, "--amqp", "off", "--amqps", host+":5671", "--tls-cert", cert, "--tls-key", key,
		"--stream-advertised-host", "mq.example", "--stream-advertised-tls-port", "443")
	c, err := tls.Dial("tcp", host+":5551", &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		t.Fatal(err)
	}
	if got := advertisedStreamAddress(t, c); got != "mq.example:443" {
		t.Errorf("advertised %s", got)
	}
	if c, err := net.Dial("tcp", host+":5552"); err == nil {
		c.Close()
		t.Error("the plaintext port is open")
	}
}

func TestOnlyAConfiguredStreamPortMustBeFree(t *testing.T) {
	t.Parallel()
	const host = "127.0.219.2"
	taken, err := net.Listen("tcp", host+":5552")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	p := startOn(t, host)
	if log := p.log(); !strings.Contains(log, "failed to listen for RabbitMQ stream clients") {
		t.Errorf("no warning in the log:\n%s", log)
	}
	if got := (web{t, p.at["http"]}).ask("guest", "GET", "/api/overview", "", 200); strings.Contains(got, `"port":5552`) {
		t.Errorf("the node advertises a port of another process: %s", got)
	}

	flags := []string{"--data", filepath.Join(t.TempDir(), "data"), "--listen", host + ":7401", "--amqp", host + ":5673",
		"--kafka", "off", "--nameserver", "off", "--broker", "off", "--http", "off"}
	run := func(command string, more ...string) string {
		out, _ := exec.CommandContext(t.Context(), p.proc.Program, slices.Concat([]string{command}, flags, more)...).CombinedOutput()
		return string(out)
	}
	if out := run("serve", "--stream", host+":5552"); !strings.Contains(out, "or choose another port with --stream") {
		t.Errorf("trine serve with a configured port printed:\n%s", out)
	}
	if out := run("doctor"); runtime.GOOS == "linux" && !strings.Contains(strings.Join(strings.Fields(out), " "), "does not open this listener") {
		t.Errorf("trine doctor printed:\n%s", out)
	}
}
