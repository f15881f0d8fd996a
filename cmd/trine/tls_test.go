package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"trine/internal/server/certtest"
)

// TestClientsComeOverTLS: AMQP and HTTP over TLS, logins by a client's certificate, none by
// one that a stranger signed; a renewed certificate is shown without a restart.
func TestClientsComeOverTLS(t *testing.T) {
	servers, clients, strangers := certtest.NewAuthority(t, "servers"), certtest.NewAuthority(t, "clients"),
		certtest.NewAuthority(t, "strangers")
	cert, key := servers.Sign(2, pkix.Name{CommonName: "node"})
	p := startOn(t, "127.0.63.1", "--amqps", "127.0.63.1:5671", "--https", "127.0.63.1:15671",
		"--tls-cert", cert, "--tls-key", key, "--tls-clients-ca", clients.File)
	roots := x509.NewCertPool()
	roots.AddCert(servers.Cert)
	with := func(a *certtest.Authority, name pkix.Name) *tls.Config {
		c := &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
		if a != nil {
			pair, err := tls.LoadX509KeyPair(a.Sign(3, name))
			if err != nil {
				t.Fatal(err)
			}
			c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
				return &pair, nil // whoever is asked for
			}
		}
		return c
	}
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: with(nil, pkix.Name{})}}
	ask := func(method, path, body string, want int) {
		t.Helper()
		r, _ := http.NewRequest(method, "https://127.0.63.1:15671/api/"+path, strings.NewReader(body))
		r.SetBasicAuth("guest", "guest")
		a, err := web.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer a.Body.Close()
		if b, _ := io.ReadAll(a.Body); a.StatusCode != want {
			t.Fatalf("%s %s: %d %s", method, path, a.StatusCode, b)
		}
	}
	ann := pkix.Name{CommonName: "ann", Organization: []string{"client"}}
	user := "CN=ann,O=client" // Go writes O before CN, and RFC 4514 the last first
	ask("PUT", "users/"+user, `{"password_hash":"","tags":""}`, 201)
	ask("PUT", "permissions/%2F/"+user, `{"configure":"","write":"","read":""}`, 201)

	external := &amqp091.ExternalAuth{}
	for _, c := range []struct {
		name string
		tls  *tls.Config
		sasl amqp091.Authentication
		want string
	}{
		{"a password", with(nil, ann), &amqp091.PlainAuth{Username: "guest", Password: "guest"}, ""},
		{"ann's certificate", with(clients, ann), external, ""},
		{"a certificate and a password", with(clients, ann),
			&amqp091.PlainAuth{Username: "guest", Password: "guest"}, ""},
		{"nobody's certificate", with(clients, pkix.Name{CommonName: "bob"}), external, "403"},
		{"no certificate", with(nil, ann), external, "SASL could not negotiate"},
	} {
		conn, err := amqp091.DialConfig("amqps://127.0.63.1:5671/", amqp091.Config{TLSClientConfig: c.tls,
			SASL: []amqp091.Authentication{c.sasl}, Vhost: "/"})
		if err == nil {
			conn.Close()
		}
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", c.name, err, c.want)
		}
	}
	// The refusal of a certificate comes after the client's side of the handshake is
	// done: who only reads is sure to see it.
	if c, err := tls.Dial("tcp", "127.0.63.1:5671", with(strangers, ann)); err != nil {
		t.Errorf("a stranger's certificate: %v", err)
	} else {
		c.SetDeadline(time.Now().Add(scriptMax))
		_, err := c.Read(make([]byte, 1))
		if err == nil || !strings.Contains(err.Error(), "unknown certificate authority") {
			t.Errorf("a stranger's certificate: %v", err)
		}
		c.Close()
	}
	if conn, err := amqp091.Dial("amqp://guest:guest@" + p.at["amqp"] + "/"); err != nil {
		t.Errorf("without TLS: %v", err)
	} else {
		conn.Close()
	}
	shown := func() int64 {
		c, err := tls.Dial("tcp", "127.0.63.1:5671", with(nil, ann))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		return c.ConnectionState().PeerCertificates[0].SerialNumber.Int64()
	}
	if n := shown(); n != 2 {
		t.Errorf("certificate %d", n)
	}
	newCert, newKey := servers.Sign(7, pkix.Name{CommonName: "node"})
	replace(t, newKey, key)
	replace(t, newCert, cert)
	if n := shown(); n != 7 {
		t.Errorf("certificate %d after it was renewed", n)
	}
}

// TestKafkaClientsComeOverTLS: with a password, and as whom their certificates name, to the
// port that they came by.
func TestKafkaClientsComeOverTLS(t *testing.T) {
	const at = "127.0.23.1"
	servers, clients := certtest.NewAuthority(t, "servers"), certtest.NewAuthority(t, "clients")
	cert, key := servers.Sign(2, pkix.Name{CommonName: "node"}, "localhost")
	startOn(t, at, "--kafka-tls", at+":9093", "--tls-cert", cert, "--tls-key", key,
		"--tls-clients-ca", clients.File, "--anonymous-from", "none")
	roots := x509.NewCertPool()
	roots.AddCert(servers.Cert)
	dial := func(seed string, c *tls.Config, opts ...kgo.Opt) *kgo.Client {
		t.Helper()
		if c != nil {
			opts = append(opts, kgo.DialTLSConfig(c))
		}
		cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(seed), kgo.RetryTimeout(2*time.Second))...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(cl.Close)
		return cl
	}
	ctx, cancel := context.WithTimeout(t.Context(), scriptMax)
	defer cancel()
	plainTLS := &tls.Config{RootCAs: roots, ServerName: "localhost", MinVersion: tls.VersionTLS12}
	guest := kgo.SASL(plain.Auth{User: "guest", Pass: "guest"}.AsMechanism())
	admin := kadm.NewClient(dial(at+":9093", plainTLS, guest))
	if _, err := admin.CreateTopic(ctx, 1, 1, nil, "t"); err != nil {
		t.Fatal("with a password: ", err)
	}
	if b, err := admin.ListBrokers(ctx); err != nil || len(b) != 1 || b[0].Port != 9093 {
		t.Errorf("who came by TLS is sent to %+v, %v", b, err)
	}
	if err := dial(at+":9093", plainTLS).Ping(ctx); err == nil {
		t.Error("nobody's client is served")
	}
	if err := dial(at+":9092", nil, guest).Ping(ctx); err != nil {
		t.Error("without TLS: ", err)
	}
	pair, err := tls.LoadX509KeyPair(clients.Sign(3, pkix.Name{CommonName: "ann", Organization: []string{"client"}}))
	if err != nil {
		t.Fatal(err)
	}
	ann := plainTLS.Clone()
	ann.Certificates = []tls.Certificate{pair}
	write := func() error {
		return dial(at+":9093", ann).ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte("x")}).FirstErr()
	}
	if err := write(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("a certificate without rights: %v", err)
	}
	rs, err := admin.CreateACLs(ctx, kadm.NewACLs().Allow("User:CN=ann,O=client").AllowHosts("*").Topics("t").
		Operations(kadm.OpWrite).ResourcePatternType(kadm.ACLPatternLiteral))
	if err != nil || rs[0].Err != nil {
		t.Fatal(rs, err)
	}
	if err := write(); err != nil {
		t.Errorf("a certificate with rights: %v", err)
	}
}

func TestKafkaCertificatesAreMappedToPrincipals(t *testing.T) {
	const at, rules = "127.0.23.2", `RULE:^CN=(.*?),OU=services,O=shop$/$1/L`
	ca := certtest.NewAuthority(t, "ca")
	cert, key := ca.Sign(2, pkix.Name{CommonName: "node"}, at)
	startOn(t, at, "--kafka-tls", at+":9093", "--tls-cert", cert, "--tls-key", key, "--tls-clients-ca", ca.File,
		"--kafka-settings", `"ssl.principal.mapping.rules=`+rules+`"`)
	ctx, cancel := context.WithTimeout(t.Context(), scriptMax)
	defer cancel()
	dial := func(opts ...kgo.Opt) *kgo.Client {
		client, err := kgo.NewClient(append(opts, kgo.RetryTimeout(time.Second))...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.Close)
		return client
	}
	as := func(name, unit string) *kgo.Client {
		pair, err := tls.LoadX509KeyPair(ca.Sign(3, pkix.Name{CommonName: name, OrganizationalUnit: []string{unit}, Organization: []string{"shop"}}))
		if err != nil {
			t.Fatal(err)
		}
		config := &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12}
		config.RootCAs.AddCert(ca.Cert)
		return dial(kgo.SeedBrokers(at+":9093"), kgo.DialTLSConfig(config))
	}
	admin := kadm.NewClient(dial(kgo.SeedBrokers(at+":9092"), kgo.SASL(plain.Auth{User: "guest", Pass: "guest"}.AsMechanism())))
	if _, err := admin.CreateTopic(ctx, 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	created, err := admin.CreateACLs(ctx, kadm.NewACLs().Allow("User:billing").AllowHosts("*").Topics("t").
		Operations(kadm.OpWrite).ResourcePatternType(kadm.ACLPatternLiteral))
	if err != nil || created[0].Err != nil {
		t.Fatal(created, err)
	}
	for name, want := range map[string]error{"Billing": nil, "Audit": kerr.TopicAuthorizationFailed} {
		if err := as(name, "services").ProduceSync(ctx, &kgo.Record{Topic: "t"}).FirstErr(); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", name, err, want)
		}
	}
	if err := as("Billing", "people").Ping(ctx); err == nil {
		t.Error("a certificate that no rule matches was admitted")
	}
	cluster, err := admin.ListBrokers(ctx)
	if err != nil {
		t.Fatal(err)
	}
	brokers, err := admin.DescribeBrokerConfigs(ctx, cluster.NodeIDs()...)
	if err != nil || !slices.ContainsFunc(brokers[0].Configs, func(c kadm.Config) bool { return c.MaybeValue() == rules }) {
		t.Errorf("DescribeConfigs omits the rules (error: %v)", err)
	}
}

func replace(t *testing.T, from, to string) {
	t.Helper()
	b, err := os.ReadFile(from)
	if err != nil {
		t.Fatal(err)
	}
	old, err := os.ReadFile(to)
	if err != nil || bytes.Equal(b, old) {
		t.Fatalf("%v, or nothing new", err)
	}
	if err := os.WriteFile(to, b, 0o600); err != nil {
		t.Fatal(err)
	}
	later := time.Now().Add(time.Second) // where the file system's clock is coarse
	if err := os.Chtimes(to, later, later); err != nil {
		t.Fatal(err)
	}
}

func TestTLSRestrictionsAreEnforced(t *testing.T) {
	servers, clients := certtest.NewAuthority(t, "servers"), certtest.NewAuthority(t, "clients")
	cert, key := servers.Sign(2, pkix.Name{CommonName: "node"}, "localhost")
	startOn(t, "127.0.73.4", "--amqps", "127.0.73.4:5671", "--tls-cert", cert, "--tls-key", key, "--tls-clients-ca", clients.File,
		"--tls-require-client-cert", "--tls-min-version", "1.3", "--login-from", "none")
	pair, err := tls.LoadX509KeyPair(clients.Sign(3, pkix.Name{CommonName: "guest"}))
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AddCert(servers.Cert)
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
