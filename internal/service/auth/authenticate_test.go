package auth_test

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/core"
	"trine/internal/service/auth"
)

// testDirectory accepts the password "directory" for every user.
type testDirectory struct {
	calls   atomic.Int32
	release chan struct{} // calls wait until it is closed
}

func (d *testDirectory) Authenticate(ctx context.Context, c auth.Credentials) (*auth.Identity, error) {
	id, _ := d.Lookup(ctx, c.User)
	if c.Password != "directory" && c.Password != "" {
		return nil, auth.Refusal("secret reason")
	}
	return id, nil
}

func (d *testDirectory) Lookup(_ context.Context, user string) (*auth.Identity, error) {
	d.calls.Add(1)
	<-d.release
	return &auth.Identity{Name: user}, nil
}

func (d *testDirectory) Authorize(id *auth.Identity) {
	id.Grants = []auth.VHostGrant{{VHost: "*", Permission: auth.Permission{Read: "^{username}$"}, TopicWrite: ".*", TopicRead: ".*"}}
}

func settingsOf(text string) map[string]string {
	settings := map[string]string{}
	for setting := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(setting, "=")
		settings["auth_"+name] = value
	}
	return settings
}

// withDirectory returns a gate with the local administrator ops, whose password is "local". The directory hangs.
func withDirectory(t *testing.T, settings string) (*auth.Gate, *testDirectory) {
	t.Helper()
	chain, err := auth.ParseChain(settingsOf(settings))
	if err != nil {
		t.Fatal(err)
	}
	d := &testDirectory{release: make(chan struct{})}
	chain.Backends = map[string]auth.BackendOptions{"ldap": {Backend: d}}
	g, b := opened(t, auth.Options{Chain: chain})
	user, err1 := auth.PutUser(auth.Account{Name: "ops", Tags: []string{"administrator"}, Limits: map[string]int{auth.ChannelsMax: 1}}, "local", auth.MinHashCost, rand.Reader)
	permission, err2 := auth.Permit("ops", "/", auth.Permission{Configure: ".*", Write: ".*", Read: ".*"})
	rule, err3 := auth.PutRules("ops", []auth.Rule{{Effect: auth.Allow, Principals: []string{"ops"}, Pattern: auth.Pattern{Kind: auth.Any}}})
	if err := errors.Join(err1, err2, err3); err != nil {
		t.Fatal(err)
	}
	put(t, b, user, permission, rule)
	return g, d
}

func TestChainDecidesWhoseRightsApply(t *testing.T) {
	for settings, want := range map[string]string{ // for ops:local, ops:directory, ops:, OPS:directory and Guest:directory
		"backends.1=ldap backends.2=internal":             "local ldap - ldap -",
		"backends.2=internal backends.10=ldap":            "local ldap - ldap -",
		"backends.1=rabbit_auth_backend_ldap":             "- ldap - ldap -",
		"backends.1.authn=ldap backends.1.authz=internal": "- local - - -",
		"backends.1.authn=internal backends.1.authz=ldap": "ldap - - - -",
		"backends.1=cache cache.cached_backend.authn=ldap cache.cached_backend.authz=internal backends.2=internal": "local local - - -",
	} {
		g, d := withDirectory(t, settings)
		close(d.release)
		var got []string
		for _, login := range []string{"ops:local", "ops:directory", "ops:", "OPS:directory", "Guest:directory"} {
			user, password, _ := strings.Cut(login, ":")
			switch p, err := g.Authenticate(t.Context(), auth.Credentials{User: user, Password: password}, far); {
			case core.KindOf(err) == core.Denied && !strings.Contains(err.Error(), "secret reason"):
				got = append(got, "-")
			case err != nil:
				got = append(got, err.Error())
			case p.Local():
				got = append(got, "local")
			default:
				got = append(got, p.Authority())
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %q, want %s", settings, got, want)
		}
		if accepted := g.Login("ops", "local", far) == nil; accepted != strings.HasPrefix(want, "local") {
			t.Errorf("%s: a local password is accepted outside of the chain: %t", settings, accepted)
		}
	}
}

func TestIdentityGetsNothingFromLocalUserWithSameName(t *testing.T) {
	g, d := withDirectory(t, "backends.1=internal backends.2=ldap")
	close(d.release)
	p, err := g.Authenticate(t.Context(), auth.Credentials{User: "ops", Password: "directory"}, far)
	if err != nil {
		t.Fatal(err)
	}
	encoded, _ := json.Marshal(p.Identity) // as between nodes
	if p.Identity = nil; json.Unmarshal(encoded, &p.Identity) != nil {
		t.Fatalf("cannot decode %s", encoded)
	}
	read := func(tenant, name string) auth.Need {
		return auth.Need{Resource: auth.Resource{Type: auth.Queue, Tenant: tenant, Name: name}, Op: auth.Read}
	}
	s := g.Snapshot()
	account, _ := s.AccountOf(p)
	for what, inherited := range map[string]bool{
		"tags or limits":              len(account.Tags)+len(account.Limits) > 0 || s.IsAdministrator(p) || s.Keeps(p, "ops"),
		"a permission":                g.Check(p, read("/", "q")) == nil || s.Somewhere(p, auth.Write, auth.Queue, "/"),
		"an access rule":              g.Check(p, read("", "q")) == nil || s.Anywhere(p, auth.Read, auth.Queue),
		"a topic from a * grant":      g.Check(p, read("", "ops")) == nil,
		"a command to allow it":       s.Denial(p, read("/", "q")).Remedy().Command != "",
		"the key of the user's state": p.QualifiedName() == "ops",
	} {
		if inherited {
			t.Errorf("the directory user has %s", what)
		}
	}
	if err := g.Check(p, read("any", "ops")); err != nil || !g.MayEnter(p, "any") {
		t.Errorf("the identity's own grant does not apply: %v", err)
	}
}

func TestCallsToHungBackendAreSharedAndBounded(t *testing.T) { synctest.Test(t, testHungBackend) }

func testHungBackend(t *testing.T) {
	g, d := withDirectory(t, "backends.1=cache backends.2=internal cache.cached_backend=ldap cache.cache_ttl=600000")
	const users, callsMax = 20, 16
	impatient, cancel := context.WithCancel(t.Context())
	cancel()
	for i := range 2 * users {
		_, err := g.Authenticate(impatient, auth.Credentials{User: fmt.Sprint("user", i%users), Password: "directory"}, far)
		if !errors.Is(err, auth.ErrBackendUnavailable) {
			t.Fatalf("got %v, want a retriable error", err)
		}
	}
	began := time.Now() // the clock is simulated
	if p, err := g.Authenticate(t.Context(), auth.Credentials{User: "ops", Password: "local"}, far); err != nil || !p.Local() {
		t.Errorf("the local administrator cannot log in: %v", err)
	}
	if waited := time.Since(began); waited > 500*time.Millisecond {
		t.Errorf("the local administrator waited for %v", waited)
	}
	if n := d.calls.Load(); n != callsMax {
		t.Errorf("%d calls are in progress, want %d", n, callsMax)
	}
	close(d.release)
	var logins sync.WaitGroup
	for i := range 5 * users {
		logins.Go(func() {
			c := auth.Credentials{User: fmt.Sprint("user", i%users), Password: "directory"}
			if _, err := g.Authenticate(t.Context(), c, far); err != nil {
				t.Error(err)
			}
		})
	}
	logins.Wait()
	synctest.Wait() // for the call that ops did not wait for
	if n := d.calls.Load(); n != users+1 {
		t.Errorf("%d calls for %d users and ops", n, users)
	}
	if _, err := g.Authenticate(t.Context(), auth.Credentials{User: "user0", Password: "wrong"}, far); core.KindOf(err) != core.Denied {
		t.Errorf("a cached user with a wrong password: %v", err)
	}
}

func TestInvalidChainIsRefused(t *testing.T) {
	for settings, want := range map[string]string{
		"backends.1.authn=ldap":                             "both auth_backends.1.authn and auth_backends.1.authz",
		"backends.1=ldap backends.1.authz=internal":         "set either",
		"backends.1=ldap backends.01=internal":              "same position",
		"backends.first=ldap":                               "unsupported setting",
		"backends.1=cache":                                  "auth_cache.cached_backend",
		"backends.1=ldap cache.cache_ttl=5":                 "no effect",
		"backends.1=cache cache.cache_ttl=5s":               "milliseconds",
		"backends.1.authn=oauth2 backends.1.authz=internal": "cannot be combined",
	} {
		if _, err := auth.ParseChain(settingsOf(settings)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", settings, err, want)
		}
	}
}
