package auth_test

import (
	"context"
	"errors"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front/events"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/kafka/sasl"
	"trine/internal/service/auth"
)

// groupDirectory accepts every password. All of its users have the same groups, each of which is also a tag.
type groupDirectory struct {
	mu     sync.Mutex
	groups []string
	err    error
	calls  int
}

func (d *groupDirectory) set(err error, groups ...string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.groups, d.err = groups, err
}

func (d *groupDirectory) Authenticate(ctx context.Context, c auth.Credentials) (*auth.Identity, error) {
	return d.Lookup(ctx, c.User)
}

func (d *groupDirectory) Lookup(_ context.Context, user string) (*auth.Identity, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.calls++; d.err != nil {
		return nil, d.err
	}
	return &auth.Identity{Name: user, Groups: d.groups, Recheck: true}, nil
}

func (d *groupDirectory) Authorize(id *auth.Identity) { id.Tags = id.Groups }

// sessionCluster has the metadata and the directory that the gates of several nodes share.
type sessionCluster struct {
	*testing.T
	*groupDirectory
	broker *fronttest.Broker
}

const sessionCacheTTL = time.Minute

var errDirectoryDown = errors.New("connection refused")

// inSessionCluster runs a test with a simulated clock. The directory's users begin as administrators.
func inSessionCluster(t *testing.T, test func(c sessionCluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := sessionCluster{t, &groupDirectory{groups: []string{"administrator", "management"}}, fronttest.New()}
		t.Cleanup(c.broker.Close)
		test(c)
	})
}

// node returns the gate of a node that has just started.
func (c sessionCluster) node() *auth.Gate {
	chain, err := auth.ParseChain(settingsOf("backends.1=internal backends.2=cache cache.cached_backend=ldap cache.cache_ttl=60000"))
	c.check(err)
	chain.Backends = map[string]auth.BackendOptions{"ldap": {Backend: c.groupDirectory}}
	g, err := auth.New(c.broker.Cluster(), auth.Options{HashCost: auth.MinHashCost, Chain: chain})
	c.check(err)
	c.Cleanup(g.Close)
	c.broker.Idle()
	return g
}

func (c sessionCluster) check(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c sessionCluster) logIn(g *auth.Gate, user string) (session string) {
	c.Helper()
	p, err := g.Authenticate(c.Context(), auth.Credentials{User: user, Password: "any"}, far)
	c.check(err)
	session, _, err = g.NewSessionFor(c.Context(), p, time.Now())
	c.check(err)
	return session
}

// expect checks the tags with which a node serves a session, or that it has "ended" or is "unavailable".
func (c sessionCluster) expect(g *auth.Gate, session, want string) {
	c.Helper()
	r := httptest.NewRequest("GET", "/", nil)
	r.Header.Set("Authorization", "Bearer "+session)
	p, err := auth.Caller(r, g, c.broker.Cluster())
	account, _ := g.AccountOf(p)
	got := strings.Join(account.Tags, " ")
	if core.KindOf(err) == core.Denied {
		got = "ended"
	} else if errors.Is(err, auth.ErrBackendUnavailable) {
		got = "unavailable"
	}
	if got != want {
		c.Errorf("got %q (%v), want %q", got, err, want)
	}
}

func TestDemotedSessionGetsItsRightsBackOnNoNode(t *testing.T) {
	for name, change := range map[string]error{"demoted": nil, "removed": auth.Refusal("entry not found")} {
		t.Run(name, func(t *testing.T) {
			inSessionCluster(t, func(c sessionCluster) {
				first, second := c.node(), c.node()
				session := c.logIn(first, "Ann")
				c.expect(second, session, "administrator management") // the second node now has a cached result
				c.set(change, "management")
				c.expect(first, session, "ended")
				c.expect(second, session, "ended")
				c.set(errDirectoryDown)
				for _, g := range []*auth.Gate{first, second, c.node()} {
					c.expect(g, session, "ended")
				}
				c.set(nil, "management")
				c.expect(second, c.logIn(first, "ann"), "management") // in the same second, and not from the cache
			})
		})
	}
}

func TestSessionNeedsARecentCheck(t *testing.T) {
	inSessionCluster(t, func(c sessionCluster) {
		g := c.node()
		session := c.logIn(g, "ann")
		c.set(errDirectoryDown)
		c.expect(g, session, "administrator management")
		time.Sleep(sessionCacheTTL)
		c.expect(g, session, "unavailable")
		c.expect(c.node(), session, "unavailable")
		c.set(nil, "administrator", "management")
		c.expect(g, session, "administrator management")
	})
}

func TestOlderCachedResultNeitherPromotesNorEndsNewSession(t *testing.T) {
	inSessionCluster(t, func(c sessionCluster) {
		first, second := c.node(), c.node()
		c.expect(first, c.logIn(first, "ann"), "administrator management")
		c.set(nil, "management")
		c.expect(first, c.logIn(second, "ann"), "management")
	})
}

func TestBlockRefusesEverySpellingWithoutTheDirectory(t *testing.T) {
	inSessionCluster(t, func(c sessionCluster) {
		g, guest := c.node(), auth.Principal{User: "guest"}
		p, err := g.Authenticate(c.Context(), auth.Credentials{User: "ΝΊΚΟΣ", Password: "any"}, far)
		c.check(err)
		c.check(g.Block(c.Context(), "ldap:νίκος", guest))
		if d := g.Snapshot().Decide(p, auth.Need{Resource: auth.Resource{Type: auth.Cluster}, Op: auth.Describe}); d.Why != auth.IsBlocked {
			c.Errorf("an open connection gets the decision %+v", d)
		}
		login := func() error {
			_, err := g.Authenticate(c.Context(), auth.Credentials{User: "ΝΊΚΟΣ", Password: "any"}, far)
			return err
		}
		if calls := c.calls; core.KindOf(login()) != core.Denied || c.calls != calls {
			c.Error("the login must be refused without asking the directory")
		}
		c.check(g.Unblock(c.Context(), "ldap:νίκος"))
		if c.set(auth.Refusal("account disabled")); login() == nil {
			c.Error("the cached login has outlived the block")
		}
		if core.KindOf(g.Unblock(c.Context(), "ldap:νίκος")) != core.NotExist {
			c.Error("a block was removed twice")
		}
	})
}

func TestOnlyOperatorsLearnThatAUserIsBlocked(t *testing.T) {
	inSessionCluster(t, func(c sessionCluster) {
		g := c.node()
		r := httptest.NewRequest("GET", "/", nil)
		r.Header.Set("Authorization", "Bearer "+c.logIn(g, "ann"))
		c.check(g.Block(c.Context(), "ann", auth.Principal{User: "guest"}))
		_, errSession := auth.Caller(r, g, c.broker.Cluster())
		_, errLogin := g.Authenticate(c.Context(), auth.Credentials{User: "ann", Password: "any"}, far)
		for _, err := range []error{errSession, errLogin} {
			user, reason := events.LoginFailure("", err)
			if user != "ann" || reason != string(auth.IsBlocked) || strings.Contains(err.Error()+events.Why(err), "blocked") {
				c.Errorf("the client gets %q, and operators get %q about user %q", err, reason, user)
			}
		}
	})
}

func TestBlockKeepsAnAdministrator(t *testing.T) {
	inSessionCluster(t, func(c sessionCluster) {
		g, guest := c.node(), auth.Principal{User: "guest"}
		for _, name := range []string{"guest", "internal:guest", "", strings.Repeat("x", 1025)} {
			if err := g.Block(c.Context(), name, guest); core.KindOf(err) != core.Invalid {
				c.Errorf("blocking %.20q: got %v, want a refusal", name, err)
			}
		}
		ops, err := auth.PutHashed(auth.Account{Name: "ops", Tags: []string{auth.AdministratorTag}})
		c.check(err)
		put(c.T, c.broker, ops)
		c.check(g.Block(c.Context(), "ops", guest))
		if dryRun(c.broker.Cluster(), g.KeepAdministrator, []core.Change{auth.RemoveUser("guest")}) == nil {
			c.Error("the only administrator who is not blocked can be deleted")
		}
	})
}

func TestBlockEndsKafkaSessionOfACertificate(t *testing.T) {
	g, _ := opened(t, auth.Options{})
	session := sasl.NewSession(g, far, 0, nil)
	session.Enter(auth.Principal{User: "CN=ann,O=shop", Shown: true})
	before := session.Untimely(kmsg.Metadata, 0)
	err := g.Block(t.Context(), "CN=ann,O=shop", auth.Principal{User: "guest"})
	if after := session.Untimely(kmsg.Metadata, 0); err != nil || before != "" || after != string(auth.IsBlocked) {
		t.Errorf("a request gets %q before the block and %q after it; the error is %v", before, after, err)
	}
}

func TestExpiredLogoutsAreRemoved(t *testing.T) {
	inSessionCluster(t, func(c sessionCluster) {
		g := c.node()
		for _, step := range []struct {
			after  time.Duration
			stored bool
		}{{0, true}, {auth.SessionMax, true}, {2 * time.Hour, false}} {
			time.Sleep(step.after)
			c.check(g.EndBackendSessions(c.Context(), step.after.String()))
			c.broker.Idle()
			if _, stored := c.broker.Cluster().Get("gate/logout/ldap:0s"); stored != step.stored {
				c.Errorf("after another %v, the first logout is stored: %t", step.after, stored)
			}
		}
	})
}

func TestNamesIgnoreCaseExceptForLocalUsers(t *testing.T) {
	users := []string{"internal:ann", "internal:Ann", "ldap:Ann", "http:Ann", "oauth:Ann", "internal:ldap:ann"}
	for name, want := range map[string]string{
		"ann":          "internal:ann ldap:Ann http:Ann oauth:Ann",
		"ldap:ann":     "ldap:Ann internal:ldap:ann",
		"internal:Ann": "internal:Ann",
		"oauth:ANN":    "oauth:Ann",
		"HTTP:ann":     "http:Ann",
		"an":           "",
	} {
		g, _ := opened(t, auth.Options{})
		if err := g.Block(t.Context(), name, auth.Principal{User: "guest"}); err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, qualified := range users {
			backend, user, _ := strings.Cut(qualified, ":")
			if auth.NameMatches(name, backend, user) {
				got = append(got, qualified)
			}
			if auth.NameMatches(name, backend, user) != g.Blocked(backend, user) {
				t.Errorf("%s: a block and NameMatches disagree about %s", name, qualified)
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s selects %v, want %s", name, got, want)
		}
	}
	for backend, want := range map[string]bool{"ldap": true, "http": false} {
		p := auth.Principal{User: "ann", Identity: &auth.Identity{Backend: backend}}
		if p.Is(backend, "Ann") != want || !p.Is(backend, "ann") || p.Is("", "ann") {
			t.Errorf("%s:ann owns what belongs to another user, or not what is its own", backend)
		}
	}
}
