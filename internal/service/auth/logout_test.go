package auth_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
)

func TestBlocksAreListedWithTheirFirstAuthor(t *testing.T) {
	simulate(t, localAndLDAP, func(t *testing.T, f *fixture) {
		announced := 0
		f.OnBlock(func() { announced++ })
		since := core.Stamp(time.Now().UnixMilli())
		f.block("ldap:bob")
		time.Sleep(time.Second)
		authtest.Error(t, "second block", f.Block(t.Context(), "ldap:bob", local("other")), "")
		f.meta.Store(document("gate/blocked/http:Bob", "unreadable"), document("gate/blocked/carl", "{}"))
		authtest.Equal(t, "blocks", f.Snapshot().BlockedUsers(), []auth.BlockedUser{{Name: "carl"}, {Name: "http:Bob"}, {Name: "ldap:bob", Since: since, By: "root"}})
		authtest.Equal(t, "an unreadable block applies", f.Blocked("http", "bob"), true)

		authtest.Error(t, "inexact name", f.Unblock(t.Context(), "bob"), `that apply to it: "http:Bob", "ldap:bob"`)
		authtest.Error(t, "other name", f.Unblock(t.Context(), "dave"), "this name is not blocked")
		authtest.Error(t, "exact name", f.Unblock(t.Context(), "carl"), "")
		authtest.Error(t, "logout", f.EndBackendSessions(t.Context(), "dave"), "")
		authtest.Equal(t, "announcements", announced, 3)
		f.block("internal:")
		authtest.Equal(t, "anonymous clients are blocked", f.Blocked("", "") || auth.NameMatches("", "", ""), false)

		f.meta.PutErr = errNoLeader
		authtest.Error(t, "block without a leader", f.Block(t.Context(), "dave", local("root")), "no leader")
		authtest.Error(t, "unblock without a leader", f.Unblock(t.Context(), "ldap:bob"), "no leader")
		f.meta.SyncErr = authtest.ErrNoResponse
		authtest.Error(t, "unblock without current metadata", f.Unblock(t.Context(), "dave"), "unavailable")
	})
}

func TestBlockMustBeEffective(t *testing.T) {
	const omit = "omit the prefix"
	for _, c := range []struct{ chain, name, want string }{
		{"", strings.Repeat("x", 1024), ""},
		{onlyLDAP, "ldap:ann", ""},
		{splitChain("ldap", "internal"), "ldap:ann", omit},
		{splitChain("ldap", "internal"), "ann", ""},
		{splitChain("ldap", "internal"), "http:ann", ""},
		{splitChain("internal", "ldap"), "internal:ann", ""},
	} {
		f := newFixture(t, c.chain, auth.Options{})
		authtest.Error(t, c.chain+" "+c.name, f.Block(t.Context(), c.name, local("root")), c.want)
	}
}

func TestNumberOfBlocksIsLimited(t *testing.T) {
	f := newFixture(t, "", auth.Options{})
	var blocks []core.Change
	for i := range 10_000 {
		blocks = append(blocks, document(fmt.Sprint("gate/blocked/", i), "{}"))
	}
	f.meta.Store(blocks...)
	f.meta.PutErr = errNoLeader // shows that a block was accepted, without the cost of applying it
	authtest.Error(t, "new name", f.Block(t.Context(), "ann", local("root")), "which is the maximum")
	authtest.Error(t, "blocked name", f.Block(t.Context(), "1", local("root")), "no leader")
}

func TestLogoutEndsExactlyTheEarlierSessions(t *testing.T) {
	for _, chain := range []string{onlyLDAP, splitChain("ldap", "internal")} {
		simulate(t, chain, func(t *testing.T, f *fixture) {
			session := f.newSession(directoryLogin("ann"))
			for range 3 { // all in the same second
				authtest.Must(f.resume(session))
				authtest.Error(t, "logout", f.EndBackendSessions(t.Context(), "ann"), "")
				authtest.Error(t, "logout of another user", f.EndBackendSessions(t.Context(), "bob"), "")
				authtest.Error(t, chain, authtest.ErrorOf(f.resume(session)), sessionEnded)
				session = f.newSession(directoryLogin("ann"))
			}
			time.Sleep(time.Minute)
			f.meta.Store(document("gate/logout/ldap:ann", "unreadable"))
			authtest.Error(t, "after an unreadable logout", authtest.ErrorOf(f.resume(session)), sessionEnded)
			f.meta.Store(core.Change{Key: "gate/logout/ldap:ann"})
			authtest.Must(f.resume(session))
		})
	}
}

func TestLogoutIsStoredOnlyForBackendsInUse(t *testing.T) {
	f := newFixture(t, onlyLDAP, auth.Options{})
	longest := strings.Repeat("x", 1024)
	for name, puts := range map[string]int{longest: 1, longest + "x": 0} {
		f.meta.Puts = nil
		authtest.Error(t, "logout", f.EndBackendSessions(t.Context(), name), "")
		authtest.Equal(t, "changes", len(f.meta.Puts), puts)
	}
	_, stored := f.meta.Get("gate/logout/http:" + longest)
	authtest.Equal(t, "stored for an unused backend", stored, false)
}

func TestExpiredLogoutsAreRemovedInBatches(t *testing.T) {
	simulate(t, onlyLDAP, func(t *testing.T, f *fixture) {
		var logouts []core.Change
		for i := range 300 {
			logouts = append(logouts, document(fmt.Sprint("gate/logout/", i), fmt.Sprintf(`{"v":1,"at":%d}`, time.Now().Unix())))
		}
		f.meta.Store(logouts...)
		for _, step := range []struct {
			after time.Duration
			left  int
		}{{9 * time.Hour, 300}, {time.Millisecond, 300 - 256}, {0, 0}} {
			time.Sleep(step.after)
			authtest.Error(t, "logout", f.EndBackendSessions(t.Context(), "ann"), "")
			left := 0
			for _, c := range logouts {
				if _, stored := f.meta.Get(c.Key); stored {
					left++
				}
			}
			authtest.Equal(t, "logouts", left, step.left)
		}
	})
}

func TestDirectoryNamesMatchInAnyCase(t *testing.T) {
	for _, name := range []string{"A", "Z", "É"} {
		authtest.Equal(t, name, auth.NameMatches(strings.ToLower(name), "ldap", name), true)
	}
	authtest.Equal(t, "another prefix", auth.NameMatches("http:ann", "ldap", "ann"), false)
	authtest.Equal(t, "a name that contains its prefix", auth.NameMatches("ldap:ann", "ldap", "ldap:ann"), true)
	authtest.Equal(t, "another user", identityPrincipal(auth.Identity{Name: "ann", Backend: "ldap"}).Is("ldap", "bob"), false)
	authtest.Equal(t, "backends in a listing", []string{auth.BackendOf("ldap", false), auth.BackendOf("", true)}, []string{"ldap", "oauth"})
}

func TestEndSessionEndsOnlyThatSession(t *testing.T) {
	for _, c := range []auth.Credentials{localLogin("ann"), directoryLogin("bob")} {
		simulate(t, localAndLDAP, func(t *testing.T, f *fixture) {
			logOut := func(session string) error {
				return f.EndSession(t.Context(), f.request("DELETE", "Cookie", auth.SessionCookie+"="+session))
			}
			ended, other := f.newSession(c), f.newSession(c)
			authtest.Error(t, "logout", logOut(ended), "")
			authtest.Error(t, "logout with an altered token", logOut(other+"AAAA"), "")
			authtest.Error(t, "ended session", authtest.ErrorOf(f.resume(ended)), sessionEnded)
			authtest.Error(t, "other session", authtest.ErrorOf(f.resume(other)), "")

			time.Sleep(auth.SessionMax + 2*time.Hour)
			authtest.Error(t, "later logout", logOut(f.newSession(c)), "")
			authtest.Equal(t, "stored logouts", len(f.meta.List("nodes/logout/")), 1)
		})
	}
}
