package main

import (
	"crypto/tls"
	"crypto/x509/pkix"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"trine/internal/server/certtest"
)

// awaitLog waits until the process has logged text so many times.
func (p *prey) awaitLog(t *testing.T, text string, times int) {
	t.Helper()
	for end := time.Now().Add(scriptMax); strings.Count(p.log(), text) < times; {
		time.Sleep(10 * time.Millisecond)
		if time.Now().After(end) {
			t.Fatalf("%q was not logged %d times", text, times)
		}
	}
}

// overwrite replaces a file's content and leaves its time as it was, as cp -p may.
func overwrite(t *testing.T, from, to string) {
	t.Helper()
	was, err := os.Stat(to)
	if err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(from)
	if err == nil {
		err = os.WriteFile(to, b, 0o600)
	}
	if err = errors.Join(err, os.Chtimes(to, was.ModTime(), was.ModTime())); err != nil {
		t.Fatal(err)
	}
}

func TestHangupReloadsCertificatesLogLevelAndLimits(t *testing.T) {
	const at = "127.0.24.1"
	ca := certtest.NewAuthority(t, "nodes")
	cert, key := ca.Sign(2, pkix.Name{CommonName: "node"})
	file := filepath.Join(t.TempDir(), "trine.toml")
	configure := func(more string) {
		t.Helper()
		text := more + "\n[tls]\ncert = '" + cert + "'\nkey = '" + key + "'\nca = '" + ca.File + "'\n"
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	configure("")
	p := startOn(t, at, "--config", file, "--amqps", at+":5671", "--https", at+":15671")
	shown := func(want int64) {
		t.Helper()
		for _, port := range []string{"5671", "15671", "7400"} {
			c, err := tls.Dial("tcp", at+":"+port, &tls.Config{InsecureSkipVerify: true})
			if err != nil {
				t.Fatal(err)
			}
			if n := c.ConnectionState().PeerCertificates[0].SerialNumber.Int64(); n != want {
				t.Errorf("port %s shows certificate %d, not %d", port, n, want)
			}
			c.Close()
		}
	}
	hangup := func(logged string, times int) {
		t.Helper()
		p.proc.Signal(syscall.SIGHUP)
		p.awaitLog(t, logged, times)
	}
	shown(2)

	newCert, newKey := ca.Sign(7, pkix.Name{CommonName: "node"})
	overwrite(t, newKey, key)
	overwrite(t, newCert, cert)
	configure("log-level = 'debug'\nmemory-max = '512MB'\nrack = 'r2'\n[amqp.settings]\nconnection_max = 0")
	hangup(`changed="amqp.settings.connection_max=0 log-level=debug memory-max=512MB"`, 1)
	if c, err := amqp091.Dial("amqp://guest:guest@" + p.at["amqp"] + "/"); err == nil {
		c.Close()
		t.Error("a client is let in, above the new connection_max")
	}
	p.awaitLog(t, `msg="changed settings require a restart" settings=rack`, 1)
	p.awaitLog(t, "some memory limits change only after a restart", 1)
	shown(7)

	configure("log-level = 'loud'")
	hangup("reload failed", 1)
	configure("log-level = 'warn'")
	if err := os.WriteFile(key, []byte("no key"), 0o600); err != nil {
		t.Fatal(err)
	}
	hangup("reload failed", 2)
	shown(7)
	overwrite(t, newKey, key)
	configure("log-level = 'error'")
	hangup(`changed="amqp.settings.connection_max= log-level=error memory-max=60%"`, 1) // so it was debug until then
}

// told is a service manager's socket.
type told struct {
	*net.UnixConn
	t *testing.T
}

// await returns the first message that has a line that begins so.
func (m told) await(line string) string {
	m.t.Helper()
	b := make([]byte, 4096)
	for m.SetReadDeadline(time.Now().Add(scriptMax)); ; {
		n, err := m.Read(b)
		if err != nil {
			m.t.Fatalf("the service manager is not told %q: %v", line, err)
		}
		if strings.Contains("\n"+string(b[:n]), "\n"+line) {
			return string(b[:n])
		}
	}
}
