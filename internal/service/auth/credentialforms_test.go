package auth_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"trine/internal/front/fronttest"
	"trine/internal/service/auth"
)

// recordingBackend accepts everyone, gives them its tag, and remembers its last call.
type recordingBackend struct{ tag, call string }

func (b *recordingBackend) Authenticate(_ context.Context, c auth.Credentials) (*auth.Identity, error) {
	b.call = fmt.Sprintf("%.10s:%s", c.User, c.Password)
	if c.Certificate {
		b.call += "certificate"
	}
	return &auth.Identity{Name: c.User, Tags: []string{b.tag}}, nil
}

func (b *recordingBackend) Lookup(_ context.Context, user string) (*auth.Identity, error) {
	b.call = "lookup " + user
	return &auth.Identity{Name: user, Tags: []string{b.tag}}, nil
}

func (b *recordingBackend) Authorize(id *auth.Identity) {
	if b.tag == "monitoring" { // like the LDAP backend, it derives the tags from the groups
		id.Tags = []string{b.tag}
	}
}

// withRecordingBackends returns a gate with the local users ops and off, whose password is "local". off is disabled.
func withRecordingBackends(t *testing.T, settings string) (g *auth.Gate, directory, service *recordingBackend) {
	t.Helper()
	chain, err := auth.ParseChain(settingsOf(settings))
	if err != nil {
		t.Fatal(err)
	}
	directory, service = &recordingBackend{tag: "monitoring"}, &recordingBackend{tag: "administrator"}
	chain.Backends = map[string]auth.BackendOptions{"ldap": {Backend: directory},
		"http": {Backend: service, UsesClientID: true, RelaysCredentials: true}}
	g, b := opened(t, auth.Options{Chain: chain})
	for _, name := range []string{"ops", "off"} {
		user, err := auth.PutUser(auth.Account{Name: name, Tags: []string{"management"}, Disabled: name == "off"}, "local", auth.MinHashCost, rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		put(t, b, user)
	}
	return g, directory, service
}

func TestBackendsGetOnlyCredentialsThatTheyCanCheck(t *testing.T) {
	withDirectory, directory, _ := withRecordingBackends(t, "backends.1=cache cache.cached_backend=ldap")
	withService, _, service := withRecordingBackends(t, "backends.1=cache cache.cached_backend=http")
	for _, c := range []struct {
		auth.Credentials
		directory, service string // the call; empty for a refusal without one
	}{
		{auth.Credentials{User: "ann", Certificate: true}, "lookup ann", "ann:certificate"},
		{auth.Credentials{User: "ann"}, "", "ann:"}, // the cached certificate login must not count
		{auth.Credentials{User: "ann", VHost: "/", ClientID: "c"}, "", ""},
		{auth.Credentials{Certificate: true}, "", ""},
		{auth.Credentials{Password: "token"}, "", auth.UnnamedUser + ":token"},
		{auth.Credentials{User: strings.Repeat("t", 400), Password: "x"}, "", "tttttttttt:x"},
		{auth.Credentials{User: strings.Repeat("t", 9000), Password: "x"}, "", ""},
	} {
		expect := func(g *auth.Gate, b *recordingBackend, want string) {
			b.call = ""
			if p, err := g.Authenticate(t.Context(), c.Credentials, far); b.call != want || (err == nil) != (want != "") {
				t.Errorf("%.20v: got the call %q and the error %v, want the call %q", c.Credentials, b.call, err, want)
			} else if err == nil && p.User == "" {
				t.Errorf("%.20v: the principal is anonymous", c.Credentials)
			}
		}
		expect(withDirectory, directory, c.directory)
		expect(withService, service, c.service)
	}
}

func tagsInSession(t *testing.T, g *auth.Gate, p auth.Principal) string {
	t.Helper()
	other := fronttest.New() // Caller needs a cluster only after a refusal
	defer other.Close()
	token, _, err := g.NewSessionFor(t.Context(), p, time.Now())
	if err == nil {
		r := httptest.NewRequest("GET", "/", nil)
		r.Header.Set("Authorization", "Bearer "+token)
		p, err = auth.Caller(r, g, other.Cluster())
	}
	if err != nil {
		t.Fatal(err)
	}
	account, _ := g.AccountOf(p)
	return strings.Join(account.Tags, " ")
}

func TestSplitBackendsCombineTags(t *testing.T) {
	for pair, want := range map[string]string{"internal/http": "management", "internal/ldap": "management monitoring",
		"http/internal": "administrator management", "http/ldap": "administrator monitoring",
		"ldap/internal": "monitoring management", "ldap/http": "monitoring"} {
		authn, authz, _ := strings.Cut(pair, "/")
		g, _, service := withRecordingBackends(t, "backends.1.authn="+authn+" backends.1.authz="+authz)
		p, err := g.Authenticate(t.Context(), auth.Credentials{User: "ops", Password: "local"}, far)
		account, _ := g.AccountOf(p)
		if got := strings.Join(account.Tags, " "); err != nil || got != want {
			t.Errorf("%s: got the tags %q (%v), want %q", pair, got, err, want)
		}
		if got := g.Snapshot().IsAdministrator(p); got != (authn == "http") {
			t.Errorf("%s: the user is an administrator: %t", pair, got)
		}
		if got := tagsInSession(t, g, p); got != want {
			t.Errorf("%s: the console session has the tags %q, want %q", pair, got, want)
		}
		if authz == "http" && service.call != "ops:local" {
			t.Errorf("%s: the service got %q, want the password", pair, service.call)
		}
		_, err = g.Authenticate(t.Context(), auth.Credentials{User: "off", Password: "local"}, far)
		if (err != nil) != strings.Contains(pair, "internal") {
			t.Errorf("%s: the login of a disabled local user returns %v", pair, err)
		}
	}
}
