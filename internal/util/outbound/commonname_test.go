package outbound

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"io"
	"net"
	"testing"
	"time"
)

func issue(t *testing.T, template, parent *x509.Certificate, key ed25519.PrivateKey) *x509.Certificate {
	t.Helper()
	template.NotAfter = time.Now().Add(time.Hour)
	der, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return cert
}

func TestCommonNameCountsOnlyWithoutDNSNames(t *testing.T) {
	_, key, _ := ed25519.GenerateKey(nil)
	for name, c := range map[string]struct {
		host, commonName    string
		dnsNames, permitted []string
		untrusted, accepted bool
	}{
		"common name":           {host: "kafka.test", commonName: "kafka.test", accepted: true},
		"wildcard":              {host: "kafka.test", commonName: "*.test", accepted: true},
		"DNS name":              {host: "kafka.test", commonName: "other", dnsNames: []string{"kafka.test"}, accepted: true},
		"another common name":   {host: "kafka.test", commonName: "other.test"},
		"another DNS name":      {host: "kafka.test", commonName: "kafka.test", dnsNames: []string{"other.test"}},
		"IP address":            {host: "127.0.0.1", commonName: "127.0.0.1"},
		"untrusted authority":   {host: "kafka.test", commonName: "kafka.test", untrusted: true},
		"constrained authority": {host: "kafka.test", commonName: "kafka.test", permitted: []string{"other.test"}},
	} {
		ca := &x509.Certificate{Subject: pkix.Name{CommonName: "authority"}, IsCA: true, BasicConstraintsValid: true,
			KeyUsage: x509.KeyUsageCertSign, PermittedDNSDomains: c.permitted}
		ca = issue(t, ca, ca, key)
		leaf := issue(t, &x509.Certificate{Subject: pkix.Name{CommonName: c.commonName}, DNSNames: c.dnsNames}, ca, key)
		config := &tls.Config{ServerName: c.host, RootCAs: x509.NewCertPool()}
		if !c.untrusted {
			config.RootCAs.AddCert(ca)
		}
		AcceptCommonName(config)
		near, far := net.Pipe()
		go func() {
			_ = tls.Server(far, &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{leaf.Raw}, PrivateKey: key}},
				SessionTicketsDisabled: true}).Handshake()
			_, _ = io.Copy(io.Discard, far)
		}()
		if err := tls.Client(near, config).Handshake(); (err == nil) != c.accepted {
			t.Errorf("%s: got the error %v", name, err)
		}
		_ = near.Close()
	}
}
