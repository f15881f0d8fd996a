package links

import (
	"context"
	"encoding/pem"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strconv"
	"strings"
	"testing"

	"trine/internal/util/outbound"
)

func testPolicy(t *testing.T, s outbound.Settings) *outbound.Policy {
	t.Helper()
	policy, err := s.Policy(func(text string) (int64, error) { return strconv.ParseInt(text, 10, 64) })
	if err != nil {
		t.Fatal(err)
	}
	return policy
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if (err == nil) != (text == "") || err != nil && !strings.Contains(err.Error(), text) {
		t.Errorf("got error %v, want %q", err, text)
	}
}

func TestDialerExplainsFailures(t *testing.T) {
	redirect := http.RedirectHandler("/elsewhere", http.StatusFound)
	plain, secure, closed := httptest.NewServer(redirect), httptest.NewUnstartedServer(redirect), httptest.NewServer(nil)
	secure.Config.ErrorLog = log.New(io.Discard, "", 0)
	secure.StartTLS()
	defer plain.Close()
	defer secure.Close()
	closed.Close()
	ca := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw}))
	for name, c := range map[string]struct{ url, ca, hosts, want string }{
		"TLS":               {secure.URL, ca, "127.0.0.1", ""},
		"loopback":          {plain.URL, "", "127.0.0.1", ""},
		"unknown authority": {secure.URL, "", "127.0.0.1", "--from-ca"},
		"wrong name":        {strings.Replace(secure.URL, "127.0.0.1", "localhost", 1), ca, "127.0.0.1", "not localhost"},
		"port without TLS":  {strings.Replace(plain.URL, "http", "https", 1), ca, "127.0.0.1", "does not use TLS"},
		"closed port":       {closed.URL, "", "127.0.0.1", "connection refused"},
		"host not allowed":  {plain.URL, "", "none", "not allowed by --outbound-hosts"},
	} {
		t.Run(name, func(t *testing.T) {
			policy := testPolicy(t, outbound.Settings{Hosts: []string{c.hosts}})
			policy.Lookup = func(context.Context, string, string) ([]netip.Addr, error) {
				return []netip.Addr{netip.MustParseAddr("127.0.0.1")}, nil
			}
			d, err := (&Manager{o: Options{Policy: policy}}).Dialer(Security{CA: c.ca})
			if err != nil {
				t.Fatal(err)
			}
			response, err := d.HTTPClient().Get(c.url)
			if wantError(t, err, c.want); err == nil {
				defer response.Body.Close()
				if response.StatusCode != http.StatusFound {
					t.Errorf("status %d: the redirect was followed", response.StatusCode)
				}
			}
		})
	}
}

func TestPlaintextToOtherMachinesRequiresConsent(t *testing.T) {
	policy := testPolicy(t, outbound.DefaultSettings())
	policy.Connect = func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("mock network") }
	for allow, want := range map[bool]string{false: "--allow-plaintext", true: "mock network"} {
		d, _ := (&Manager{o: Options{Policy: policy}}).Dialer(Security{AllowPlaintext: allow})
		_, err := d.Dial(t.Context(), "192.0.2.1:9092", false)
		wantError(t, err, want)
	}
}

func TestInvalidSecurityIsRefused(t *testing.T) {
	m := &Manager{o: Options{Policy: testPolicy(t, outbound.Settings{Hosts: []string{"none"}, TLSDir: t.TempDir()})}}
	for want, s := range map[string]Security{
		"no PEM certificate":         {CA: "text"},
		"requires both":              {CertFile: "client.pem"},
		"outside --outbound-tls-dir": {CertFile: "../client.pem", KeyFile: "client.key"},
		`cannot read "client.pem"`:   {CertFile: "client.pem", KeyFile: "client.key"},
	} {
		_, err := m.Dialer(s)
		wantError(t, err, want)
	}
}

func TestParseURLNeverRepeatsCredentials(t *testing.T) {
	for text, want := range map[string]string{
		"amqp://host:5672":             "",
		"amqp://app:hunter2@host":      "must not contain credentials",
		"amqp://host?password=hunter2": "must not contain credentials",
		"host":                         "SCHEME://HOST:PORT",
		"amqp://host:70000":            "invalid port",
		"ftp://host":                   "use amqp or amqps",
	} {
		_, err := ParseURL(text, "amqp", "amqps")
		if wantError(t, err, want); err != nil && strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%v contains the password", err)
		}
	}
}
