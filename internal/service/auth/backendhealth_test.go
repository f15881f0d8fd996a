package auth_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/service/auth"
)

// failingService refuses every user while it works.
type failingService struct{ unreachable, broken atomic.Bool }

func (s *failingService) Ping(context.Context) error {
	if s.unreachable.Load() {
		return errors.New("connection refused")
	}
	return nil
}

func (s *failingService) Lookup(context.Context, string) (*auth.Identity, error) {
	if s.unreachable.Load() || s.broken.Load() {
		return nil, errors.New("request failed")
	}
	return nil, auth.Refusal("unknown user")
}

func (s *failingService) Authenticate(ctx context.Context, c auth.Credentials) (*auth.Identity, error) {
	return s.Lookup(ctx, c.User)
}

func (s *failingService) Authorize(*auth.Identity) {}

func TestBackendStatusFollowsPingsAndLogins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		chain, err := auth.ParseChain(settingsOf("backends.1=http"))
		if err != nil {
			t.Fatal(err)
		}
		var service failingService
		chain.Backends = map[string]auth.BackendOptions{"http": {Backend: &service}}
		g, _ := opened(t, auth.Options{Chain: chain})
		g.MonitorBackends(t.Context())
		logIn := func() { _, _ = g.Authenticate(t.Context(), auth.Credentials{User: "ann", Password: "secret"}, far) }
		expectAfter := func(wait time.Duration, when, want string) {
			t.Helper()
			time.Sleep(wait)
			if got := g.BackendStatuses(); len(got) != 1 || got[0].Error != want {
				t.Errorf("%s: got %+v, want the error %q", when, got, want)
			}
		}
		logIn()
		expectAfter(time.Second, "after a refusal", "")
		service.unreachable.Store(true)
		expectAfter(20*time.Second, "during an outage without logins", "connection refused")
		logIn()
		service.unreachable.Store(false)
		expectAfter(10*time.Second, "after the outage", "")

		service.broken.Store(true)
		logIn()
		expectAfter(30*time.Second, "while pings succeed and logins fail", "request failed")
		expectAfter(time.Minute, "long after the last login", "")
	})
}
