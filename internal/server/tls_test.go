package server

import (
	"crypto/tls"
	"crypto/x509/pkix"
	"io"
	"log/slog"
	"os"
	"strings"
	"testing"

	"trine/internal/server/certtest"
)

// tickets counts the session tickets that a client is given.
type tickets struct{ got int }

func (t *tickets) Get(string) (*tls.ClientSessionState, bool) { return nil, false }

func (t *tickets) Put(_ string, s *tls.ClientSessionState) {
	if s != nil {
		t.got++
	}
}

// TestNoSessionTicketReachesClients: RabbitMQ's Java client with useNio fails at it.
func TestNoSessionTicketReachesClients(t *testing.T) {
	a := certtest.NewAuthority(t, "servers")
	cert, key := a.Sign(2, pkix.Name{CommonName: "node"})
	for _, clients := range []string{"", a.File} {
		config, err := (&tlsConfig{Cert: cert, Key: key, ClientsCA: clients}).clients(slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
			l, err := tls.Listen("tcp", "127.0.0.1:0", config)
			if err != nil {
				t.Fatal(err)
			}
			go func() {
				if c, err := l.Accept(); err == nil {
					io.WriteString(c, "hello")
					c.Close()
				}
			}()
			seen := &tickets{}
			c, err := tls.Dial("tcp", l.Addr().String(), &tls.Config{InsecureSkipVerify: true, MinVersion: version,
				MaxVersion: version, ClientSessionCache: seen})
			if err != nil {
				t.Fatal(err)
			}
			if said, err := io.ReadAll(c); string(said) != "hello" || err != nil {
				t.Fatalf("%q, %v", said, err)
			}
			if seen.got > 0 {
				t.Errorf("%s, clients-ca %q: %d tickets", tls.VersionName(version), clients, seen.got)
			}
			c.Close()
			l.Close()
		}
	}
}

// TestClientsAuthoritiesSignForNoNodes: whatever their files are called.
func TestClientsAuthoritiesSignForNoNodes(t *testing.T) {
	nodes, clients := certtest.NewAuthority(t, "nodes"), certtest.NewAuthority(t, "clients")
	b, err := os.ReadFile(nodes.File)
	if err != nil {
		t.Fatal(err)
	}
	own, err := os.ReadFile(clients.File)
	if err != nil {
		t.Fatal(err)
	}
	both := clients.File + ".bundle"
	if err := os.WriteFile(both, append(own, b...), 0o600); err != nil {
		t.Fatal(err)
	}
	cert, key := nodes.Sign(2, pkix.Name{CommonName: "node"})
	for file, ok := range map[string]bool{clients.File: true, both: false, strings.Replace(nodes.File, "/nodes", "/./nodes", 1): false} {
		c := tlsConfig{Cert: cert, Key: key, CA: nodes.File, ClientsCA: file}
		if err := c.check(true); (err == nil) != ok || err != nil && !strings.Contains(err.Error(), "could join as a node") {
			t.Errorf("%s: %v", file, err)
		}
	}
}
