package auth

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/core"
)

// fakeDecider answers after a second. Tests change it only while no call is about to finish.
type fakeDecider struct {
	allow bool
	err   error
	calls chan Question
}

func (d *fakeDecider) Allows(_ context.Context, q Question) (bool, error) {
	d.calls <- q
	time.Sleep(time.Second)
	return d.allow, d.err
}

// withDecider runs a test with a fake clock. newClient returns the principal of a new connection.
func withDecider(t *testing.T, ttl time.Duration, test func(t *testing.T, d *fakeDecider, newClient func() Principal)) {
	synctest.Test(t, func(t *testing.T) {
		d := &fakeDecider{allow: true, calls: make(chan Question, 100_000)}
		id := &Identity{Name: "alice", Backend: "http", Authorizer: NewDecisionCache(d, ttl).Delegate(nil)}
		test(t, d, func() Principal { return Principal{User: "alice", Identity: id}.ForClient("") })
		time.Sleep(time.Hour)
	})
}

func readQueue(p Principal, name string) error {
	return new(Snapshot).Check(p, Need{Resource{Queue, "/", name}, Read})
}

func TestDecisionIsPendingUntilTheBackendAnswers(t *testing.T) {
	withDecider(t, time.Minute, func(t *testing.T, d *fakeDecider, newClient func() Principal) {
		p := newClient()
		err := readQueue(p, "q")
		if PendingIn(err) == nil || core.KindOf(err) != core.Unavailable || PendingIn(readQueue(newClient(), "q")) == nil {
			t.Fatalf("got %v, want a pending decision", err)
		}
		if err := errors.Join(PendingIn(err).Wait(t.Context()), readQueue(p, "q"), readQueue(newClient(), "q")); err != nil {
			t.Error(err)
		}
		if len(d.calls) != 1 {
			t.Errorf("three clients caused %d calls, want 1", len(d.calls))
		}
		d.err = errors.New("down")
		if err := readQueue(p.Blocking(t.Context()), "other"); !errors.Is(err, ErrUndecided) || PendingIn(err) != nil {
			t.Errorf("with a failed backend, got %v", err)
		}
		d.allow, d.err = false, nil
		if err := readQueue(p.Blocking(t.Context()), "other"); DenialIn(err) == nil {
			t.Errorf("after the backend has recovered, got %v, want its denial", err)
		}
	})
}

// Callbacks of different event loops check the permissions of one connection concurrently. The race detector reports
// any access to the connection's decisions that lacks the lock.
func TestConcurrentChecksOfOneClientShareTheirDecisions(t *testing.T) {
	withDecider(t, time.Minute, func(t *testing.T, d *fakeDecider, newClient func() Principal) {
		const queues = 8
		p := newClient().Blocking(t.Context())
		var loops sync.WaitGroup
		for range 4 {
			loops.Go(func() {
				for i := range queues {
					if err := readQueue(p, strconv.Itoa(i)); err != nil {
						t.Error(err)
					}
				}
			})
		}
		if loops.Wait(); len(d.calls) != queues {
			t.Errorf("got %d calls, want %d", len(d.calls), queues)
		}
	})
}

func TestExpiredDecisionServesOnlyItsClientUntilItIsRefreshed(t *testing.T) {
	for _, ttl := range []time.Duration{0, time.Minute} {
		withDecider(t, ttl, func(t *testing.T, d *fakeDecider, newClient func() Principal) {
			p := newClient()
			if err := readQueue(p.Blocking(t.Context()), "q"); err != nil {
				t.Fatal(err)
			}
			d.err = errors.New("down")
			time.Sleep(2 * time.Minute)
			for range 1000 { // ten seconds
				if err := readQueue(p, "q"); err != nil {
					t.Fatalf("an established client got %v", err)
				}
				time.Sleep(10 * time.Millisecond)
			}
			if n := len(d.calls); n < 3 || n > 7 {
				t.Errorf("got %d calls, want one every two seconds", n)
			}
			if err := readQueue(newClient().Blocking(t.Context()), "q"); !errors.Is(err, ErrUndecided) {
				t.Errorf("a new client got %v", err)
			}
			time.Sleep(time.Minute)
			synctest.Wait()
			d.allow, d.err = false, nil
			_ = readQueue(p, "q") // starts the refresh
			time.Sleep(2 * time.Second)
			if err := readQueue(p, "q"); DenialIn(err) == nil {
				t.Errorf("after the revocation, got %v", err)
			}
		})
	}
}

func TestDecisionsAndWaitingQuestionsAreBounded(t *testing.T) {
	withDecider(t, time.Minute, func(t *testing.T, d *fakeDecider, newClient func() Principal) {
		p := newClient()
		for i := range questionsMax + 100 {
			if readQueue(p, strconv.Itoa(i)) == nil {
				t.Fatal("an access was allowed without a decision")
			}
		}
		synctest.Wait()
		used := p.Identity.Authorizer.(*delegation).used
		if n := len(used.young) + len(used.old); len(d.calls) != questionsMax || n > 2*clientBytesMax/new(Question).size() {
			t.Errorf("got %d calls and %d remembered decisions", len(d.calls), n)
		}
	})
}

func TestForgottenDecisionsAreRequestedAgain(t *testing.T) {
	withDecider(t, time.Hour, func(t *testing.T, _ *fakeDecider, newClient func() Principal) {
		if err := readQueue(newClient().Blocking(t.Context()), "q"); err != nil {
			t.Fatal(err)
		}
		b := newBackendCache("http", BackendOptions{}, nil)
		b.Decisions = newClient().Identity.Authorizer.(*delegation).cache
		for _, user := range []string{"bob", "alice"} {
			b.forgetUsers(func(name string) bool { return name == user })
			if asked := PendingIn(readQueue(newClient(), "q")) != nil; asked != (user == "alice") {
				t.Errorf("after forgetting %s, the backend is asked about alice: %t", user, asked)
			}
		}
	})
}

func TestExpiredDecisionIsReusedForALimitedTime(t *testing.T) {
	for name, outage := range map[string]error{"outage": errors.New("down"), "idle client": nil} {
		withDecider(t, time.Minute, func(t *testing.T, d *fakeDecider, newClient func() Principal) {
			p := newClient()
			if err := readQueue(p.Blocking(t.Context()), "q"); err != nil {
				t.Fatal(err)
			}
			d.allow, d.err = false, outage
			time.Sleep(time.Minute + reuseMax - 1)
			if outage != nil && readQueue(p, "q") != nil {
				t.Errorf("%s: the decision was dropped before the limit", name)
			}
			time.Sleep(time.Nanosecond)
			err := readQueue(p.Blocking(t.Context()), "q")
			if err == nil || errors.Is(err, ErrUndecided) != (outage != nil) {
				t.Errorf("%s: got %v at the limit", name, err)
			}
		})
	}
}
