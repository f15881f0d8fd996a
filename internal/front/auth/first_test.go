package auth_test

import (
	"testing"

	"trine/internal/core"
	"trine/internal/front/auth"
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
