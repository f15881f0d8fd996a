package httpauth

import (
	"crypto/tls"
	"crypto/x509/pkix"
	"encoding/pem"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/server/certtest"
	"trine/internal/service/auth"
)

var alice = auth.Credentials{User: "alice", Password: "s3cret"}

func settingsFor(base string, more ...string) map[string]string {
	values := map[string]string{userPath: base + "/user", vhostPath: base + "/vhost", resourcePath: base + "/resource",
		topicPath: base + "/topic", "request_timeout": "60000"}
	for pair := range slices.Chunk(more, 2) {
		values[pair[0]] = pair[1]
	}
	return values
}

func open(t *testing.T, base string, more ...string) *Backend {
	t.Helper()
	b, err := New(settingsFor(base, more...), Options{Authorizes: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.transport.CloseIdleConnections)
	return b
}

func serve(t *testing.T, handler http.HandlerFunc) string {
	s := httptest.NewServer(handler)
	t.Cleanup(s.Close)
	return s.URL
}

func TestRequestsHaveRabbitMQsParameters(t *testing.T) {
	for method, settings := range map[string][]string{"GET": {"http_method", "get"}, "POST": nil} { // POST is the default
		requests := make(chan string, 1)
		b := open(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			if r.Method != method || (len(body) > 0) == (r.URL.RawQuery != "") {
				t.Errorf("got %s with query %q and body %q, want %s", r.Method, r.URL.RawQuery, body, method)
			}
			requests <- r.URL.Path + " " + r.URL.RawQuery + string(body)
			_, _ = io.WriteString(w, "allow")
		}), settings...)
		expect := func(_ any, err error) func(string) {
			return func(want string) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
				if got := <-requests; got != want {
					t.Errorf("got  %s\nwant %s", got, want)
				}
			}
		}
		ctx := t.Context()
		expect(b.Authenticate(ctx, auth.Credentials{User: "a&tags=x", Password: "p w"}))("/user password=p+w&username=a%26tags%3Dx")
		expect(b.Authenticate(ctx, auth.Credentials{User: "a", Password: "p", VHost: "/", ClientID: "c"}))(
			"/user client_id=c&password=p&username=a&vhost=%2F")
		expect(b.Authenticate(ctx, auth.Credentials{User: "a", Certificate: true}))("/user username=a")
		expect(b.Authenticate(ctx, auth.Credentials{User: auth.UnnamedUser}))("/user password=&username=")
		expect(b.Lookup(ctx, "a"))("/user username=a")
		expect(b.Allows(ctx, auth.Question{User: "a", Tags: "x y", VHost: "v", IP: "::1"}))("/vhost ip=%3A%3A1&tags=x+y&username=a&vhost=v")
		q := auth.Question{User: "a", VHost: "v", ClientID: "c", Resource: "queue", Name: "q", Permission: "read"}
		expect(b.Allows(ctx, q))("/resource client_id=c&name=q&permission=read&resource=queue&tags=&username=a&vhost=v")
		q.Resource, q.RoutingKey = "topic", "k.#"
		expect(b.Allows(ctx, q))("/topic name=q&permission=read&resource=topic&routing_key=k.%23&tags=&username=a&" +
			"variable_map.client_id=c&variable_map.username=a&variable_map.vhost=v&vhost=v")
	}
}

func TestOnlyAValidAllowIsAccepted(t *testing.T) {
	for _, c := range []struct {
		status          int
		body            string
		login, resource string
	}{
		{200, "allow", "allow", "allow"},
		{201, " ALLOW\n", "allow", "allow"},
		{200, "allow Management  monitoring", "allow management monitoring", "error"},
		{200, "deny", "deny", "deny"},
		{200, "deny account is locked", "deny", "deny"},
		{200, "allowed", "error", "error"},
		{200, "", "error", "error"},
		{200, "unknown password s3cret", "error", "error"},
		{200, "allow" + strings.Repeat(" ", bodyBytesMax), "error", "error"},
		{500, "allow", "error", "error"},
		{307, "allow", "error", "error"},
	} {
		b := open(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/elsewhere" {
				t.Error("a redirect was followed")
			}
			w.Header().Set("Location", "/elsewhere")
			w.WriteHeader(c.status)
			_, _ = io.WriteString(w, c.body)
		}))
		login, resource := "error", "error"
		switch id, err := b.Authenticate(t.Context(), alice); {
		case err == nil:
			login = strings.Join(append([]string{"allow"}, id.Tags...), " ")
		case core.KindOf(err) == core.Denied:
			login = "deny"
		case strings.Contains(err.Error(), alice.Password):
			t.Errorf("the error contains the password: %v", err)
		}
		if allowed, err := b.Allows(t.Context(), auth.Question{Resource: "queue"}); allowed {
			resource = "allow"
		} else if err == nil {
			resource = "deny"
		}
		if login != c.login || resource != c.resource {
			t.Errorf("%d %.30q: got %q and %q, want %q and %q", c.status, c.body, login, resource, c.login, c.resource)
		}
	}
}

func TestHungServiceTimesOut(t *testing.T) {
	b := open(t, serve(t, func(_ http.ResponseWriter, r *http.Request) {
		_ = r.ParseForm() // the server notices a closed connection only after the body
		<-r.Context().Done()
	}), "request_timeout", "20", "connection_timeout", "60000")
	if _, err := b.Authenticate(t.Context(), alice); err == nil || err.Error() != "auth_http.user_path: no response within 20ms" {
		t.Errorf("got %v", err)
	}
	for range decisionCallsMax {
		b.slots <- struct{}{}
	}
	if _, err := b.Allows(t.Context(), auth.Question{}); err == nil || !strings.Contains(err.Error(), "64 other requests") {
		t.Errorf("with all slots in use, got %v", err)
	}
}

func TestServiceCertificateIsVerified(t *testing.T) {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "allow") }))
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	defer s.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		settings []string
		accepted bool
	}{
		{nil, false},
		{[]string{"ssl_options.cacertfile", ca}, true},
		{[]string{"ssl_options.cacertfile", ca, "ssl_options.sni", "other.invalid"}, false},
		{[]string{"ssl_options.verify", "verify_none"}, true},
	} {
		_, err := open(t, s.URL, c.settings...).Authenticate(t.Context(), alice)
		if (err == nil) != c.accepted || err != nil && strings.Contains(err.Error(), alice.Password) {
			t.Errorf("with %v: got %v", c.settings, err)
		}
	}
}

func TestCommonNameOfServiceIsAccepted(t *testing.T) {
	ca := certtest.NewAuthority(t, "service")
	pair, err := tls.LoadX509KeyPair(ca.Sign(2, pkix.Name{CommonName: "auth.example"}))
	if err != nil {
		t.Fatal(err)
	}
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "allow") }))
	s.TLS, s.Config.ErrorLog = &tls.Config{Certificates: []tls.Certificate{pair}}, log.New(io.Discard, "", 0)
	s.StartTLS()
	defer s.Close()
	for name, accepted := range map[string]bool{"auth.example": true, "other.example": false} {
		b := open(t, s.URL, "ssl_options.cacertfile", ca.File, "ssl_options.sni", name)
		if _, err := b.Authenticate(t.Context(), alice); (err == nil) != accepted || (b.Ping(t.Context()) == nil) != accepted {
			t.Errorf("with the name %s: got %v", name, err)
		}
	}
}

func TestInvalidSettingsAreNamed(t *testing.T) {
	for name, value := range map[string]string{"http_method": "put", userPath: "localhost/user", "request_timeout": "5s",
		"connection_timeout": "0", "ssl_options.verify": "yes", "ssl_options.certfile": "cert.pem", "ssl_options.depth": "2",
		"ssl_options.cacertfile": filepath.Join(t.TempDir(), "missing"), "authorization_failure_disclosure": "true"} {
		if _, err := New(settingsFor("http://127.0.0.1", name, value), Options{}); err == nil || !strings.Contains(err.Error(), Prefix+name) {
			t.Errorf("%s = %s: got %v", name, value, err)
		}
	}
	onlyLogins := map[string]string{userPath: "http://127.0.0.1/user"}
	if _, err := New(onlyLogins, Options{}); err != nil {
		t.Error(err)
	}
	if _, err := New(onlyLogins, Options{Authorizes: true}); err == nil || !strings.Contains(err.Error(), vhostPath) {
		t.Errorf("without vhost_path, got %v", err)
	}
}

func TestPingConnectsWithoutARequest(t *testing.T) {
	service := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the service got a request") }))
	b := open(t, service.URL)
	if err := b.Ping(t.Context()); err != nil {
		t.Errorf("while the service runs: %v", err)
	}
	if service.Close(); b.Ping(t.Context()) == nil {
		t.Error("the ping succeeded after the service had stopped")
	}
}
