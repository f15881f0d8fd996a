package queue

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"trine/internal/core"
)

// router plays the front end of a queue in which all messages expire immediately. Targets have the IDs 'a' to 'z'.
type router struct {
	*driver
	route    func(core.Offset) string // the targets of a message
	down     string
	stored   map[rune][]core.Offset
	attempts int
}

func newRouter(t *testing.T, atLeastOnce bool, messages int, route func(core.Offset) string) *router {
	set := core.QueueSettings{DeliveryLimit: -1, ForwardTo: []byte("x"), ForwardRetry: atLeastOnce}
	return &router{driver: newDriver(t, set, messages), route: route, stored: map[rune][]core.Offset{}}
}

// run lets time pass in steps of 50 ms, and answers every attempt.
func (r *router) run(ms int64) {
	for ; ms > 0; ms -= 50 {
		r.now.Mono, r.now.Wall = after(r.now.Mono, 50), r.now.Wall+50
		for r.step() {
		}
	}
}

func (r *router) step() (busy bool) {
	var out Effects
	if r.Turn(r.now, &out); out.Propose != nil {
		r.apply(&core.Entry{Kind: core.EntryQueue, Data: out.Propose})
	}
	for _, f := range out.Forwards {
		r.attempts++
		r.Forwarded(f.Offset, r.send(&f))
	}
	return out.Propose != nil || len(out.Forwards) > 0
}

func (r *router) send(f *Forwarding) error {
	result, targets := &core.ForwardError{Progress: f.Progress, Err: errors.New("down")}, r.route(f.Offset)
	if targets == "" {
		result.Blocked = []core.StreamID{core.NoTarget}
	}
	for _, name := range targets {
		switch id := core.StreamID(name); {
		case strings.ContainsRune(f.Progress, name):
		case strings.ContainsRune(r.down, name) || id != f.Retrying && slices.Contains(f.Blocked, id):
			result.Blocked = append(result.Blocked, id)
		default:
			r.stored[name], result.Progress = append(r.stored[name], f.Offset), result.Progress+string(name)
		}
	}
	if len(result.Blocked) == 0 {
		return nil
	}
	return result
}

// wantStored expects a target to have each of its messages once and in order.
func (r *router) wantStored(name rune) {
	r.t.Helper()
	var want []core.Offset
	for o := range r.Next() {
		if strings.ContainsRune(r.route(o), name) {
			want = append(want, o)
		}
	}
	if got := r.stored[name]; !slices.Equal(got, want) {
		r.t.Fatalf("target %c has %d messages (in order: %v), want %d", name, len(got), slices.IsSorted(got), len(want))
	}
}

func (r *router) wantWaiting(n int64) {
	r.t.Helper()
	if info := r.Inspect(); info.Forwarding != n || info.Messages() != n || info.ForwardingBytes != n {
		r.t.Fatalf("got %+v, want %d messages of one byte that wait to be forwarded", info, n)
	}
}

func to(targets string) func(core.Offset) string { return func(core.Offset) string { return targets } }

func TestFailedTargetsNeitherBlockNorDuplicateForOthers(t *testing.T) {
	for _, atLeastOnce := range []bool{false, true} {
		r := newRouter(t, atLeastOnce, 3000, func(o core.Offset) string { return []string{"a", "abc", "bc"}[o%3] })
		r.down = "ab"
		r.run(50)
		r.wantStored('c')
		r.wantWaiting(3000)
		r.attempts = 0
		if r.run(60_000); r.attempts > 50 {
			t.Errorf("%d attempts in a minute for two failed targets", r.attempts)
		}
		r.down = "a"
		r.add(300) // they must not overtake the backlog
		r.run(6000)
		r.wantStored('b')
		r.wantWaiting(2200)
		r.down = ""
		r.run(6000)
		for _, name := range "abc" {
			r.wantStored(name)
		}
		if r.wantWaiting(0); len(r.lead.backlogs) > 0 || r.lead.progress != nil || r.state.progress != nil {
			t.Errorf("state is left after all messages were forwarded: %+v", r.lead.forwarding)
		}
	}
}

func TestUnroutableMessageDoesNotHoldUpThoseThatGetARoute(t *testing.T) {
	r := newRouter(t, true, 1000, to(""))
	r.run(20_000)
	r.wantWaiting(1000)
	r.route = func(o core.Offset) string { return []string{"", "a"}[o%2] }
	r.run(11_000)
	r.wantStored('a')
	r.wantWaiting(500)
}

func TestProgressSurvivesCheckpointsAndAdoption(t *testing.T) {
	copies := map[string]func(*Queue) *Queue{
		"checkpoint": func(q *Queue) *Queue {
			decoded, err := Decode(q.encodeLists(), q.set)
			if err != nil {
				t.Fatal(err)
			}
			return decoded
		},
		"adoption": func(q *Queue) *Queue {
			standby := New(q.set)
			standby.extend(extended{OffsetRange: core.OffsetRange{To: q.Next() - 1}, bytes: int64(q.Next())})
			if adoptState(t, standby, q.State()); adoptState(t, standby, q.State()) > 0 {
				t.Error("a repeated adoption wrote entries")
			}
			return standby
		},
	}
	for name, copyOf := range copies {
		t.Run(name, func(t *testing.T) {
			r := newRouter(t, true, 2500, func(o core.Offset) string { return []string{"ab", "ab", "ac"}[o%3] })
			r.down = "a"
			r.run(50)
			r.Queue = copyOf(r.Queue)
			r.Lead(r.now)
			r.wantWaiting(2500)
			r.down = ""
			r.run(50)
			for _, name := range "abc" {
				r.wantStored(name)
			}
		})
	}
}

func TestWaitingMessagesCountTowardLimitsAndArePurged(t *testing.T) {
	for _, limits := range []core.QueueSettings{{LengthMax: 600}, {BytesMax: 600}} {
		r := newRouter(t, true, 300, to("a"))
		set := r.set
		set.LengthMax, set.BytesMax, r.down = limits.LengthMax, limits.BytesMax, "a"
		r.Set(set)
		r.run(50)
		r.add(299)
		r.advance(0) // leaves attempts in progress, and messages without one
		if r.Full(1, 1) || !r.Full(2, 2) {
			t.Errorf("%+v: 599 waiting messages do not leave room for exactly one", limits)
		}
		if n := r.Purge(); n != 599 || r.Purge() != 0 {
			t.Errorf("purged %d messages, want 599", n)
		}
		r.Forwarded(300, errors.New("late"))
		r.down = ""
		r.run(6000)
		if r.wantWaiting(0); len(r.stored) > 0 || !r.Purged() || r.Full(600, 600) {
			t.Errorf("after the purge, %d messages were forwarded", len(r.stored['a']))
		}
	}
}

func TestProgressMapMatchesAPlainMap(t *testing.T) {
	const end = 3 * progressPage
	rapid.Check(t, func(t *rapid.T) {
		var m progressMap
		var want [end]string
		for range rapid.IntRange(1, 30).Draw(t, "changes") {
			from := rapid.IntRange(0, end-1).Draw(t, "from")
			to := min(from+rapid.IntRange(0, end).Draw(t, "more"), end-1)
			progress := rapid.SampledFrom([]string{"", "a", "ab"}).Draw(t, "progress")
			m.set(core.Offset(from), core.Offset(to), progress)
			for o := from; o <= to; o++ {
				want[o] = progress
			}
		}
		var runs facts
		for o, progress := range want {
			if got := m.get(core.Offset(o)); got != progress {
				t.Fatalf("offset %d has %q, want %q", o, got, progress)
			} else if got != "" {
				runs.advance(core.Offset(o), core.Offset(o), got)
			}
		}
		encoded := appendProgress(nil, m.list())
		if !bytes.Equal(encoded, appendProgress(nil, runs.progress)) || !reflect.DeepEqual(newInput(encoded).progress(), runs.progress) {
			t.Fatalf("got the runs %v, want %v", m.list(), runs.progress)
		}
	})
}

func TestNewDeadLettersFollowInheritedOnesInOrder(t *testing.T) {
	const inherited = routingMax + 10
	r := newRouter(t, true, 0, func(core.Offset) string { return "a" })
	r.change(func(s *core.QueueSettings) { s.TTLMs = -1 })
	r.publish(core.Record{Expires: 1030}, core.Record{Expires: 1020})
	r.publish(slices.Repeat([]core.Record{{Expires: 1010}}, inherited)...)
	r.advance(10)
	r.failOver(nil)
	r.run(50)
	equal(t, "forwarded messages", joined(r.stored['a']), []core.OffsetRange{between(2, inherited+1), between(1, 1), between(0, 0)})
}

func TestPurgeDropsInheritedDeadLetters(t *testing.T) {
	r := newRouter(t, true, 5, func(core.Offset) string { return "a" })
	r.advance(0)
	r.failOver(nil)
	equal(t, "purged messages", r.Purge(), 5)
	r.run(50)
	equal(t, "attempts", r.attempts, 0)
}
