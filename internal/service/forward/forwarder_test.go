package forward

import (
	"errors"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/core"
	"trine/internal/front"
)

// manualLog answers appends with the error that is set for their stream, or keeps them if that is errHangs.
type manualLog struct {
	front.Log
	errs    map[core.StreamID]error
	appends map[core.StreamID]int
	hanging []core.Append
}

var errHangs = errors.New("no answer")

func (l *manualLog) Append(as []core.Append) {
	for _, a := range as {
		if l.appends[a.Stream]++; l.errs[a.Stream] == errHangs {
			l.hanging = append(l.hanging, a)
		} else {
			a.To.Appended(a.Token, core.Appended{}, l.errs[a.Stream])
		}
	}
}

type fixture struct {
	*Forwarder
	t   *testing.T
	log *manualLog
}

// run runs a test with a fake clock.
func run(t *testing.T, test func(*testing.T, fixture)) {
	synctest.Test(t, func(t *testing.T) {
		log := &manualLog{errs: map[core.StreamID]error{}, appends: map[core.StreamID]int{}}
		test(t, fixture{New(log, slog.New(slog.DiscardHandler), func(core.StreamID, []core.Record) {}), t, log})
		time.Sleep(time.Minute)
	})
}

func stream(id core.StreamID) *core.Stream {
	return &core.Stream{ID: id, Leader: 1, Definition: core.Definition{Name: string(rune('a' + id)),
		Queue: &core.QueueSettings{ForwardRetry: true, BytesMax: 3}}}
}

// send makes one attempt, checks for which targets the message then waits, and stores its progress as a queue does.
func (f fixture) send(fw *core.Forward, body string, streams []*core.Stream, blocked ...core.StreamID) error {
	f.t.Helper()
	var targets []Target
	for _, s := range streams {
		targets = append(targets, Target{Stream: s, Record: core.Record{Value: []byte(body)}})
	}
	result := make(chan error, 1)
	f.Send(fw, targets, func(err error) { result <- err })
	err := <-result
	partial := &core.ForwardError{}
	if errors.As(err, &partial); !slices.Equal(partial.Blocked, blocked) {
		f.t.Fatalf("the message waits for %v (%v), want %v", partial.Blocked, err, blocked)
	}
	fw.Progress = partial.Progress
	return err
}

var errFull = &core.Error{Kind: core.Full, Detail: core.LimitReached}

func TestRetriesSkipTargetsThatHaveTheMessage(t *testing.T) {
	run(t, func(t *testing.T, f fixture) {
		fw, targets := &core.Forward{Stream: stream(9)}, []*core.Stream{stream(1), stream(2), stream(3), stream(4)}
		f.log.errs[2], targets[2].Role = errFull, core.RoleFollowing
		targets[3].Leader, targets[3].Policy = 0, core.Single(core.FlushEach)
		f.send(fw, "x", targets, 2, 3, 4)
		f.log.errs[2] = nil
		fw.Blocked, fw.Retrying = []core.StreamID{2, 3}, 3
		targets[0].ID, targets[2], targets[3] = 5, stream(3), stream(4) // a restore changes IDs
		f.send(fw, "x", targets, 2)
		fw.Retrying = 2
		if err := f.send(fw, "x", targets); err != nil || len(f.log.appends) != 4 ||
			f.log.appends[1] != 1 || f.log.appends[2] != 2 || f.log.appends[3] != 1 || f.log.appends[4] != 1 {
			t.Errorf("got %v after the appends %v", err, f.log.appends)
		}
	})
}

func TestLateWriteIsNotRepeated(t *testing.T) {
	for _, outcome := range []error{nil, errFull} {
		run(t, func(t *testing.T, f fixture) {
			fw, targets := &core.Forward{Stream: stream(9)}, []*core.Stream{stream(1), stream(2)}
			f.log.errs[2] = errHangs
			for range 3 {
				if err := f.send(fw, "x", targets, 2); !errors.Is(err, ErrPending) {
					t.Fatalf("got %v", err)
				}
				time.Sleep(time.Hour)
			}
			f.send(&core.Forward{Stream: fw.Stream, Offset: 1}, "x", targets[1:], 2)
			if len(f.log.hanging) != 1 || f.log.hanging[0].WaitMax < 365*24*core.Hour {
				t.Fatalf("want one append that does not time out, got %+v", f.log.hanging)
			}
			f.log.errs[2] = nil
			f.log.hanging[0].To.Appended(0, core.Appended{}, outcome)
			want := map[error]int{nil: 1, errFull: 2}[outcome]
			if err := f.send(fw, "x", targets); err != nil || f.log.appends[1] != 1 || f.log.appends[2] != want {
				t.Errorf("after the outcome %v: got %v and the appends %v", outcome, err, f.log.appends)
			}
		})
	}
}

func TestOversizedMessageDoesNotBlockItsTarget(t *testing.T) {
	run(t, func(_ *testing.T, f fixture) {
		for _, f.log.errs[1] = range []error{errFull, &core.Error{Kind: core.TooLarge}} {
			f.send(&core.Forward{Stream: stream(9)}, "large", []*core.Stream{stream(1)}, core.NoTarget)
		}
	})
}

func TestAtMostOnceWaitsOnlyForUnavailableTargets(t *testing.T) {
	run(t, func(t *testing.T, f fixture) {
		fw, targets := &core.Forward{Stream: stream(9)}, []*core.Stream{stream(1), stream(2)}
		fw.Stream.Queue.ForwardRetry = false
		f.log.errs[1], f.log.errs[2] = errFull, &core.Error{Kind: core.Refused}
		f.send(fw, "x", targets, 2)
		clear(f.log.errs)
		if err := f.send(fw, "x", targets); err != nil || f.log.appends[1] != 1 {
			t.Errorf("got %v and the appends %v", err, f.log.appends)
		}
	})
}

func TestLargeFanoutIsNotLateWhileItsCopiesAreStored(t *testing.T) {
	run(t, func(_ *testing.T, f fixture) {
		var targets []*core.Stream
		for id := range core.StreamID(8) {
			targets, f.log.errs[id+1] = append(targets, stream(id+1)), errHangs
		}
		go func() {
			synctest.Wait()
			for _, a := range f.log.hanging[:7] {
				time.Sleep(900 * time.Millisecond)
				a.To.Appended(0, core.Appended{}, nil)
			}
		}()
		f.send(&core.Forward{Stream: stream(9)}, string(make([]byte, largeAttemptBytes)), targets, 8)
	})
}

func TestLargeMessageWaitsInItsSourceDuringAnElection(t *testing.T) {
	run(t, func(_ *testing.T, f fixture) {
		targets := []*core.Stream{stream(1)}
		targets[0].Leader, targets[0].Policy = 0, core.Majority(3)
		f.send(&core.Forward{Stream: stream(9)}, "small", targets)
		f.send(&core.Forward{Stream: stream(9)}, string(make([]byte, leaderlessBytesMax+1)), targets, 1)
	})
}
