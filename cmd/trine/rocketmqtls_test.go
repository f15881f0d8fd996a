package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"trine/internal/rocketclient"
	"trine/internal/server/certtest"
)

// tlsOnlyHost is the address in the certificates of package certtest.
const tlsOnlyHost = "127.0.63.1"

// awaitText polls until get returns a text that contains want.
func awaitText(t *testing.T, want string, get func() string) {
	t.Helper()
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(50 * time.Millisecond) {
		if got := get(); strings.Contains(got, want) {
			return
		} else if time.Now().After(deadline) {
			t.Fatalf("%q not found in:\n%s", want, got)
		}
	}
}

func handshake(address string, config *tls.Config) error {
	conn, err := tls.DialWithDialer(&net.Dialer{Timeout: 30 * time.Second}, "tcp", address, config)
	if err == nil {
		conn.Close()
	}
	return err
}

// expectPlaintextRejected sends the start of a request, and expects the node to close the connection at once.
func expectPlaintextRejected(t *testing.T, address string) {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(8 * time.Second)) // less than the handshake timeout
	io.WriteString(conn, "\x00\x00\x01\x00\x00\x00\x00\x80{")
	if got, err := io.ReadAll(conn); len(got) > 0 || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("%s accepted plaintext: read %q, %v", address, got, err)
	}
}

func TestRocketMQPortsEnforceTLS(t *testing.T) {
	ca := certtest.NewAuthority(t, "servers")
	cert, key := ca.Sign(2, pkix.Name{CommonName: "node"})
	trusting := &tls.Config{RootCAs: x509.NewCertPool()}
	trusting.RootCAs.AddCert(ca.Cert)
	external := tlsOnlyHost + ":19876"
	names := startOn(t, "127.0.63.2", "--roles", "nameserver", "--nameserver", external, "--tls-cert", cert, "--tls-key", key,
		"--rocketmq-settings", "tls.server.mode=enforcing")
	node := startOn(t, tlsOnlyHost, "--tls-cert", cert, "--tls-key", key, "--amqp", "off", "--amqps", tlsOnlyHost+":5671",
		"--kafka", "off", "--kafka-tls", tlsOnlyHost+":9093", "--https", tlsOnlyHost+":15671", "--rocketmq-nameservers", external,
		"--rocketmq-advertise", "127.0.63.9",
		"--rocketmq-settings", "tls.server.mode=enforcing,tls.enable=true,tls.client.trustCertPath="+ca.File)
	get := func(p *prey, path string) func() string {
		return func() string { return web{t, p.at["http"]}.ask("guest", "GET", path, "", 200) }
	}

	for _, port := range []string{"9876", "10911", "10909", "8081", "19876"} {
		expectPlaintextRejected(t, tlsOnlyHost+":"+port)
		if err := handshake(tlsOnlyHost+":"+port, trusting); err != nil {
			t.Errorf("port %s: %v", port, err)
		}
	}
	const reason = "client sent plaintext to a port that requires TLS"
	awaitText(t, reason, get(node, "/api/trine/v1/events"))
	awaitText(t, reason, names.log)
	awaitText(t, "trine_nameserver_brokers 1", get(names, "/metrics"))

	if handshake(tlsOnlyHost+":5671", &tls.Config{RootCAs: x509.NewCertPool()}) == nil {
		t.Error("a client without the CA completed the handshake")
	}
	awaitText(t, "client rejected the server certificate", get(node, "/api/trine/v1/events"))

	for _, want := range []string{"amqps=127.0.63.1:5671", "kafka-tls=127.0.63.1:9093", "console=https://127.0.63.1:15671"} {
		awaitText(t, want, node.log)
	}
	for _, want := range []string{`"amqps": "127.0.63.1:5671"`, `"https": "127.0.63.1:15671"`, `"rocket": "127.0.63.9:10911"`} {
		awaitText(t, want, get(node, "/api/trine/v1/nodes"))
	}
}

func TestRocketMQPortsCanDisableTLS(t *testing.T) {
	cert, key := certtest.NewAuthority(t, "servers").Sign(2, pkix.Name{CommonName: "node"})
	node := startOn(t, "127.0.63.3", "--tls-cert", cert, "--tls-key", key, "--rocketmq-settings", "tls.server.mode=disabled")
	for _, port := range []string{"9876", "10911", "8081"} {
		if handshake("127.0.63.3:"+port, &tls.Config{InsecureSkipVerify: true}) == nil {
			t.Errorf("port %s accepted TLS", port)
		}
	}
	if _, err := rocketclient.Call(context.Background(), node.at["broker"], rocketclient.GetBrokerRuntimeInfo, nil, ""); err != nil {
		t.Errorf("plaintext request failed: %v", err)
	}
}
