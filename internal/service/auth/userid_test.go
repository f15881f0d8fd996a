package auth_test

import (
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/auth"
)

func TestReferenceResolvesOnlyToTheSameUser(t *testing.T) {
	g, b := opened(t, auth.Options{})
	apply := func(changes ...core.Change) {
		t.Helper()
		err := front.AwaitUpdate(t.Context(), b.Cluster(), func(tx *front.Tx) error {
			g.Snapshot().Apply(tx, changes...)
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	expect := func(when string, ref auth.Ref, want bool) {
		t.Helper()
		if _, found := g.Resolve(ref); found != want {
			t.Errorf("%s: %+v resolves: %v, want %v", when, ref, found, want)
		}
	}
	put(t, b, user(t, "ann", "one")) // as an earlier release creates a user
	for range 2 {
		ref, process := g.RefTo("ann"), g.Snapshot().AccountID("ann")
		put(t, b, core.Change{Key: "consent", Value: []byte("ann")})
		stored, _ := b.Cluster().Get("consent")

		apply(user(t, "ann", "two"))
		expect("after a new password", ref, true)
		expect("stored by name, after a new password", auth.RefAt(b.Cluster(), "ann", stored.Revision), true)
		if id := g.Snapshot().AccountID("ann"); id != process {
			t.Errorf("a new password has changed the account's ID from %q to %q", process, id)
		}

		apply(g.Snapshot().RemoveUsers("ann")...)
		expect("after the deletion", ref, false)
		if left := b.Cluster().List("gate/id/"); len(left) > 0 {
			t.Errorf("the deletion has left %v", left)
		}

		apply(user(t, "ann", "two"))
		expect("after the recreation", ref, false)
		expect("stored by name, after the recreation", auth.RefAt(b.Cluster(), "ann", stored.Revision), false)
	}
}
