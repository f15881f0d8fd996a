package auth_test

import (
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/service/auth"
	"trine/internal/service/auth/oauth/oauthtest"
)

func TestGuestCannotLogInWhileFirstUserIsPending(t *testing.T) {
	g, b := opened(t, auth.Options{})
	g.SetFirstUserPending(true)
	if err := g.Login("guest", "guest", near); core.KindOf(err) != core.Unavailable {
		t.Errorf("in a new cluster: got %v, want Unavailable", err)
	}
	put(t, b, user(t, "ann", "one"))
	if err := g.Login("guest", "guest", near); err != nil {
		t.Errorf("in a cluster with users, which gets no first user: %v", err)
	}
}

// dryRun returns the result of a check in a transaction that changes nothing.
func dryRun(c front.Cluster, check func(*front.Tx, []core.Change) error, changes []core.Change) (err error) {
	fronttest.Planned(c, func(tx *front.Tx) { err = check(tx, changes) })
	return err
}

func TestLastAdministratorIsKept(t *testing.T) {
	g, b := opened(t, auth.Options{})
	alter := func(name string, change func(*auth.Account)) []core.Change {
		c, err := g.Snapshot().AlterUser(name, change)
		if err != nil {
			t.Fatal(err)
		}
		return []core.Change{c}
	}
	expect := func(what string, changes []core.Change, allowed bool) {
		t.Helper()
		if err := dryRun(b.Cluster(), g.KeepAdministrator, changes); (err == nil) != allowed {
			t.Errorf("%s: got %v, want allowed: %v", what, err, allowed)
		}
	}
	put(t, b, user(t, "ann", "one"))
	expect("delete", g.Snapshot().RemoveUsers("guest"), false)
	expect("demote", alter("guest", func(a *auth.Account) { a.Tags = nil }), false)
	expect("disable", alter("guest", func(a *auth.Account) { a.Disabled = true }), false)
	expect("add a tag", alter("guest", func(a *auth.Account) { a.Tags = append(a.Tags, "x") }), true)
	expect("delete another user", g.Snapshot().RemoveUsers("ann"), true)

	put(t, b, alter("ann", func(a *auth.Account) { a.Tags = []string{auth.AdministratorTag} })...)
	expect("delete one of two", g.Snapshot().RemoveUsers("guest"), true)
	expect("delete both", g.Snapshot().RemoveUsers("guest", "ann"), false)
	if g.LacksAdministrator() {
		t.Error("two administrators were not found")
	}
	if put(t, b, g.Snapshot().RemoveUsers("guest", "ann")...); !g.LacksAdministrator() {
		t.Error("the missing administrator was not reported")
	}

	g, _ = opened(t, auth.Options{OAuth: oauthtest.New(t).Verifier()})
	expect("delete with OAuth", g.Snapshot().RemoveUsers("guest"), true)
}
