package server

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"trine/internal/server/certtest"
)

func mustRead(t *testing.T, name string) []byte {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// overwrite writes a file with a constant modification time, as some deployment tools do.
func overwrite(t *testing.T, name string, text []byte) {
	t.Helper()
	if err := os.WriteFile(name, text, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(name, time.Unix(1, 0), time.Unix(1, 0)); err != nil {
		t.Fatal(err)
	}
}

func TestRenewedKeyPairIsUsedOnlyWhenComplete(t *testing.T) {
	ca, dir := certtest.NewAuthority(t, "ca"), t.TempDir()
	issue := func(serial int64) (chain, key []byte) {
		certFile, keyFile := ca.Sign(serial, pkix.Name{CommonName: "node"})
		return append(mustRead(t, certFile), mustRead(t, ca.File)...), mustRead(t, keyFile)
	}
	// The kubelet writes a new directory, and renames a link to it over the link ..data.
	project := func(serial int64) {
		version := t.TempDir()
		chain, key := issue(serial)
		overwrite(t, filepath.Join(version, "tls.crt"), chain)
		overwrite(t, filepath.Join(version, "tls.key"), key)
		if err := os.Symlink(version, filepath.Join(dir, "..next")); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(filepath.Join(dir, "..next"), filepath.Join(dir, "..data")); err != nil {
			t.Fatal(err)
		}
	}
	project(1)
	config := tlsConfig{Cert: filepath.Join(dir, "..data", "tls.crt"), Key: filepath.Join(dir, "..data", "tls.key")}
	var log bytes.Buffer
	pair := config.keyPair(slog.New(slog.NewTextHandler(&log, nil)))
	expect := func(step string, serial int64, errors int) {
		t.Helper()
		for range 3 {
			got := pair.refresh()
			if got.err != nil {
				t.Fatalf("%s: %v", step, got.err)
			}
			if n := got.value.Leaf.SerialNumber.Int64(); n != serial || len(got.value.Certificate) != 2 {
				t.Fatalf("%s: got certificate %d in a chain of %d, want %d in a chain of 2", step, n, len(got.value.Certificate), serial)
			}
		}
		if n := strings.Count(log.String(), "level=ERROR"); n != errors {
			t.Errorf("%s: logged %d errors, want %d:\n%s", step, n, errors, &log)
		}
		log.Reset()
	}
	expect("start", 1, 0)
	project(2)
	expect("link swap", 2, 0)

	chain, key := issue(3)
	overwrite(t, config.Key, key)
	expect("key without its certificate", 2, 1)
	overwrite(t, config.Cert, chain[:len(chain)-100])
	expect("incomplete chain", 2, 1)
	overwrite(t, config.Cert, chain)
	expect("key, then certificate", 3, 0)

	chain, key = issue(4)
	overwrite(t, config.Cert, chain)
	expect("certificate without its key", 3, 1)
	if err := os.Remove(config.Key); err != nil {
		t.Fatal(err)
	}
	expect("missing key", 3, 1)
	overwrite(t, config.Key, key)
	expect("certificate, then key", 4, 0)
}

func TestRenewedCAsApplyToClientsAndNodes(t *testing.T) {
	nodes, clients := certtest.NewAuthority(t, "nodes"), certtest.NewAuthority(t, "clients")
	nextNodes, nextClients := certtest.NewAuthority(t, "nodes2"), certtest.NewAuthority(t, "clients2")
	cert, key := nodes.Sign(2, pkix.Name{CommonName: "node"})
	config := tlsConfig{Cert: cert, Key: key, CA: nodes.File, ClientsCA: clients.File}
	log := slog.New(slog.DiscardHandler)
	links, err := config.nodes(log)
	if err != nil {
		t.Fatal(err)
	}
	listeners, err := config.clients(log)
	if err != nil {
		t.Fatal(err)
	}
	trusted := func(c *tls.Config) *x509.CertPool {
		current, err := c.GetConfigForClient(nil)
		if err != nil {
			t.Fatal(err)
		}
		return current.ClientCAs
	}
	expect := func(step string, forNodes, forClients *certtest.Authority) {
		t.Helper()
		wantNodes, wantClients := x509.NewCertPool(), x509.NewCertPool()
		wantNodes.AddCert(forNodes.Cert)
		wantClients.AddCert(forClients.Cert)
		// On a busy machine, a handshake may not wait for the file.
		for deadline := time.Now().Add(10 * time.Second); !trusted(links.server).Equal(wantNodes) ||
			!links.roots().Equal(wantNodes) || !trusted(listeners).Equal(wantClients); time.Sleep(10 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("%s: the trusted CAs are not %s and %s", step, forNodes.Cert.Subject, forClients.Cert.Subject)
			}
		}
	}
	overwrite(t, config.CA, slices.Concat(mustRead(t, nodes.File), mustRead(t, clients.File)))
	expect("the clients' CA is added to the nodes'", nodes, clients)
	overwrite(t, config.CA, mustRead(t, nextNodes.File))
	overwrite(t, config.ClientsCA, mustRead(t, nextClients.File))
	expect("both are renewed", nextNodes, nextClients)
	overwrite(t, config.ClientsCA, nil)
	expect("empty file", nextNodes, nextClients)
}

func TestValidCertificateIsReplacedOnlyByAValidOne(t *testing.T) {
	ca, start := certtest.NewAuthority(t, "ca"), time.Now()
	hour := func(n int) time.Time { return start.Add(time.Duration(n) * time.Hour) }
	var config tlsConfig
	config.Cert, config.Key = ca.SignBetween(hour(-1), hour(5), 1, pkix.Name{CommonName: "node"})
	var log bytes.Buffer
	logger, now := slog.New(slog.NewTextHandler(&log, nil)), start
	pair, pool := config.keyPair(logger), config.caPool("--tls-ca", ca.File, logger)
	pair.now = func() time.Time { return now }
	renew := func(serial int64, from, until int, issuer ...byte) {
		cert, key := ca.SignBetween(hour(from), hour(until), serial, pkix.Name{CommonName: "node"})
		overwrite(t, config.Cert, append(mustRead(t, cert), issuer...))
		overwrite(t, config.Key, mustRead(t, key))
	}
	expect := func(serial int64, logged string) {
		t.Helper()
		got := pair.refresh()
		if got.err != nil || got.value.Leaf.SerialNumber.Int64() != serial || !strings.Contains(log.String(), logged) {
			t.Fatalf("want certificate %d and %q in the log; got error %v and:\n%s", serial, logged, got.err, &log)
		}
		log.Reset()
	}
	expect(1, "")
	renew(2, -2, -1)
	expect(1, "expired at")
	renew(3, 2, 6)
	expect(1, "is not valid before")
	now = hour(3)
	expect(3, `subject="CN=node" expires=`)
	renew(4, 0, 9, mustRead(t, ca.File)...)
	expect(3, `CN=ca\" expired at`)
	now = hour(7) // the current certificate has expired too
	expect(4, "outside its validity period")

	trusted := pool.refresh().value
	expired, _ := ca.SignBetween(hour(-2), hour(-1), 5, pkix.Name{CommonName: "old"})
	overwrite(t, ca.File, mustRead(t, expired))
	if trusted == nil || pool.refresh().value != trusted {
		t.Error("a file without a valid CA replaced the trusted CAs")
	}
}
