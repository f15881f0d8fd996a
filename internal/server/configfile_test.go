package main

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/spf13/pflag"
)

func TestWrongTypeNamesTheKey(t *testing.T) {
	for key := range anyConfig().fields() {
		c := preset()
		err := c.decodeFile("f", fmt.Appendf(nil, "%s = [1.5]", key))
		if err == nil || !strings.Contains(err.Error(), "invalid value for "+key+": expected") {
			t.Errorf("%s: %v", key, err)
		}
	}
}

func TestPackagedConfigurationIsValidWhenUncommented(t *testing.T) {
	text, err := os.ReadFile("../../release/files/trine.toml")
	if err != nil {
		t.Fatal(err)
	}
	c := preset()
	err = c.decodeFile("trine.toml", regexp.MustCompile(`(?m)^#([a-z[])`).ReplaceAll(text, []byte("$1")))
	if err = errors.Join(err, c.check()); err != nil || len(c.Peers) != 2 {
		t.Errorf("peers %v: %v", c.Peers, err)
	}
}

func TestLargeFilesAreRefused(t *testing.T) {
	large := filepath.Join(t.TempDir(), "large")
	if err := errors.Join(os.WriteFile(large, nil, 0o600), os.Truncate(large, 1<<30)); err != nil {
		t.Fatal(err)
	}
	cert, key := newAuthority(t, "servers").sign(2, pkix.Name{CommonName: "node"})
	for _, flag := range []string{"config", "secret-file", "default-pass-file", "definitions", "tls-cert", "tls-key", "tls-ca", "tls-clients-ca"} {
		c, flags := preset(), pflag.NewFlagSet("", pflag.ContinueOnError)
		c.flags(flags)
		file := flags.String("config", "", "")
		err := flags.Parse([]string{"--amqps=localhost:5671", "--tls-cert", cert, "--tls-key", key, "--" + flag, large})
		if *file != "" {
			err = c.load(*file, flags)
		}
		if err = errors.Join(err, c.check(), c.checkFiles()); err == nil || !strings.Contains(err.Error(), "larger than the limit") {
			t.Errorf("--%s: %v", flag, err)
		}
	}
}

func TestTLSRestrictionsAreEnforced(t *testing.T) {
	servers, clients := newAuthority(t, "servers"), newAuthority(t, "clients")
	cert, key := servers.sign(2, pkix.Name{CommonName: "node"}, "localhost")
	startOn(t, "127.0.73.4", "--amqps", "127.0.73.4:5671", "--tls-cert", cert, "--tls-key", key, "--tls-clients-ca", clients.file,
		"--tls-require-client-cert", "--tls-min-version", "1.3", "--login-from", "none")
	pair, err := tls.LoadX509KeyPair(clients.sign(3, pkix.Name{CommonName: "guest"}))
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AddCert(servers.cert)
	password := &amqp091.PlainAuth{Username: "guest", Password: "guest"}
	dial := func(certificates []tls.Certificate, version uint16, login amqp091.Authentication) error {
		conn, err := amqp091.DialConfig("amqps://127.0.73.4:5671/", amqp091.Config{SASL: []amqp091.Authentication{login}, Vhost: "/",
			TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: "localhost", Certificates: certificates, MaxVersion: version}})
		if err == nil {
			conn.Close()
		}
		return err
	}
	if err := dial([]tls.Certificate{pair}, tls.VersionTLS13, password); err != nil {
		t.Fatal(err)
	}
	if dial(nil, tls.VersionTLS13, password) == nil {
		t.Error("a client without a certificate was accepted")
	}
	if dial([]tls.Certificate{pair}, tls.VersionTLS12, password) == nil {
		t.Error("TLS 1.2 was accepted")
	}
	if err := dial([]tls.Certificate{pair}, tls.VersionTLS13, &amqp091.ExternalAuth{}); !errors.Is(err, amqp091.ErrSASL) {
		t.Errorf("EXTERNAL was offered: %v", err)
	}
}
