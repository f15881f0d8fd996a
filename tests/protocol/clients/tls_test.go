//go:build full

package clients

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"trine/tests/support/nodes"
)

// TestJavaAmqpClientOverTLS with sockets and with useNio, which cannot read a session ticket.
func TestJavaAmqpClientOverTLS(t *testing.T) {
	t.Parallel()
	dir, host := t.TempDir(), beside(9)[8]
	cert, key := certify(t, dir, host)
	p, err := nodes.Start(filepath.Join(dir, "log"), "serve", "--data", filepath.Join(dir, "data"),
		"--listen", host+":7400", "--http", "off", "--amqp", "off", "--kafka", "off", "--nameserver", "off",
		"--broker", "off", "--amqps", host+":5671", "--tls-cert", cert, "--tls-key", key)
	begin(t, "msg=serving", p, err)
	if out := java(t, "AmqpOverTLS", host, "20"); out != "all connected\n" {
		t.Fatalf("it says %q", out)
	}
}

// certify makes a certificate for a host that nobody signed but itself, and gives its files.
func certify(t *testing.T, dir, host string) (cert, key string) {
	t.Helper()
	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	of := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: host},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IPAddresses: []net.IP{net.ParseIP(host)}}
	der, err := x509.CreateCertificate(rand.Reader, of, of, &k.PublicKey, k)
	if err != nil {
		t.Fatal(err)
	}
	pk, err := x509.MarshalPKCS8PrivateKey(k)
	if err != nil {
		t.Fatal(err)
	}
	write := func(name, kind string, der []byte) string {
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	return write("cert.pem", "CERTIFICATE", der), write("key.pem", "PRIVATE KEY", pk)
}
