package auth_test

import (
	"context"
	"crypto/rand"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/core"
	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
)

// cheapHashCost suits the tests that use no real SCRAM client.
const cheapHashCost auth.HashCost = 2

// fixture is a gate with synchronous metadata. Its chain can use the backends ldap and http.
type fixture struct {
	*auth.Gate
	t    *testing.T
	meta *authtest.Metadata
	log  *authtest.Log
	ldap *authtest.Directory
	http *httpService
}

// newFixture returns a fixture whose chain has the given settings, in the syntax of settingsOf.
func newFixture(t *testing.T, chain string, o auth.Options) *fixture {
	o.HashCost = cheapHashCost
	f := &fixture{t: t, log: &authtest.Log{}, ldap: &authtest.Directory{}, http: &httpService{}}
	o.Log, o.Chain = slog.New(f.log), authtest.Must(auth.ParseChain(settingsOf(chain)))
	f.http.decisions = auth.NewDecisionCache(f.http, time.Minute)
	o.Chain.Backends = map[string]auth.BackendOptions{"ldap": {Backend: f.ldap},
		"http": {Backend: f.http, UsesClientID: true, RelaysCredentials: true, Decisions: f.http.decisions}}
	f.Gate, f.meta = authtest.Open(t, o)
	return f
}

// simulate runs a test with a simulated clock. The cluster has the local user ann.
func simulate(t *testing.T, chain string, test func(t *testing.T, f *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, chain, auth.Options{})
		f.meta.Store(hashedUser("ann"))
		test(t, f)
	})
}

// Chains for newFixture.
const (
	onlyLDAP     = "backends.1=ldap"
	onlyHTTP     = "backends.1=http"
	localAndLDAP = "backends.1=internal backends.2=ldap"
	cachedLDAP   = "backends.1=cache cache.cached_backend=ldap cache.cache_ttl=60000"
)

func splitChain(authn, authz string) string {
	return "backends.1.authn=" + authn + " backends.1.authz=" + authz
}

// httpService is a backend that decides each access. It denies those whose description contains "denied".
type httpService struct {
	authtest.Directory
	decisions     *auth.DecisionCache
	pings, closes atomic.Int32
}

func (s *httpService) Authorize(id *auth.Identity) { id.Authorizer = s.decisions.Delegate(id.Tags) }

func (s *httpService) Allows(ctx context.Context, q auth.Question) (bool, error) {
	words := []string{q.User, q.Tags, q.ClientID, q.VHost, q.IP, q.Permission, q.Resource, q.Name, q.RoutingKey}
	text := strings.Join(words, " ")
	_, err := s.Call(ctx, words...)
	return !strings.Contains(text, "denied") && (!strings.HasPrefix(q.Name, "only-") || q.Name == "only-"+q.Permission), err
}

func (s *httpService) Ping(context.Context) error {
	s.pings.Add(1)
	return nil
}

func (s *httpService) MissingGroups() []string { return []string{"contractors"} }

func (s *httpService) Close() { s.closes.Add(1) }

// hashedUser returns the change that stores a user with only the hash of authtest.Password.
func hashedUser(name string, tags ...string) core.Change {
	return authtest.User(auth.Account{Name: name, Tags: tags})
}

// fullUser returns the change that stores a user with all forms of a password.
func fullUser(name, password string) core.Change {
	return authtest.Must(auth.PutUser(auth.Account{Name: name}, password, cheapHashCost, rand.Reader))
}

func document(key, value string) core.Change { return core.Change{Key: key, Value: []byte(value)} }

func needOf(op auth.Op, t auth.Type, vhost, name string) auth.Need {
	return auth.Need{Resource: auth.Resource{Type: t, Tenant: vhost, Name: name}, Op: op}
}

// ruleFor returns a rule in the syntax of ParseRule for a user.
func ruleFor(user, text string) auth.Rule {
	r := authtest.Must(auth.ParseRule(text))
	r.SetUser(user)
	return r
}

func aclFor(user, text string) core.Change { return authtest.Must(auth.PutACL(ruleFor(user, text))) }

func directoryLogin(user string) auth.Credentials {
	return auth.Credentials{User: user, Password: authtest.DirectoryPassword}
}

func localLogin(user string) auth.Credentials {
	return auth.Credentials{User: user, Password: authtest.Password}
}

func (f *fixture) authenticate(c auth.Credentials) (auth.Principal, error) {
	return f.Authenticate(f.t.Context(), c, far)
}

func (f *fixture) block(name string) {
	f.t.Helper()
	authtest.Error(f.t, "block "+name, f.Block(f.t.Context(), name, local("root")), "")
}

func (f *fixture) alter(name string, change func(*auth.Account)) {
	f.meta.Store(authtest.Must(f.Snapshot().AlterUser(name, change)))
}

// newSession logs in, and returns the token of a console session.
func (f *fixture) newSession(c auth.Credentials) string {
	token, _, err := f.NewSessionFor(f.t.Context(), authtest.Must(f.authenticate(c)), time.Now())
	return authtest.Must(token, err)
}

// resume returns the principal of a request with a bearer token.
func (f *fixture) resume(token string) (auth.Principal, error) {
	return auth.Caller(f.request("GET", "Authorization", "Bearer "+token), f.Gate, f.meta)
}

// request returns a request from the address far, with the given names and values of headers.
func (f *fixture) request(method string, headers ...string) *http.Request {
	r := httptest.NewRequestWithContext(f.t.Context(), method, "/api/path", nil)
	r.RemoteAddr = far.Remote.String()
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	return r
}

// countHashes returns how often a login hashes a password. It requires a simulated clock.
func (f *fixture) countHashes(login func()) (n int) {
	slots := f.HashingSlots()
	for range cap(slots) {
		slots <- struct{}{}
	}
	var done atomic.Bool
	go func() {
		login()
		done.Store(true)
	}()
	for synctest.Wait(); !done.Load() && n < 5; synctest.Wait() {
		n++
		go func() { slots <- struct{}{} }() // takes the slot back after the login has used it
		synctest.Wait()
		<-slots
	}
	for range cap(slots) {
		<-slots
	}
	authtest.Equal(f.t, "slots that remain in use", len(slots), 0)
	return n
}

// elapsed returns how long a call takes on the simulated clock.
func elapsed(call func()) time.Duration {
	began := time.Now()
	call()
	return time.Since(began)
}

// The errors of injected failures.
var (
	errNoLeader = &core.Error{Op: "request", Kind: core.NoLeader}
	ldapDown    = authtest.Behavior{Err: errDirectoryDown}
)

const (
	wrongPassword = "denied: invalid username or password"
	sessionEnded  = "denied: session expired"
	backendDown   = "unavailable: an authentication backend is unavailable"

	nodeSecretKey = "nodes/secret"
)
