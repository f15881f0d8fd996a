package sharegroup

import (
	"fmt"
	"math"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/sharegroup/inflight"
)

func TestSessionsAreBoundedAndCounted(t *testing.T) {
	s := newWorld(1, "").nodes[0]
	s.cfg.SessionsMax = 2
	parts := func(n int) (ps []Place) {
		for i := range n {
			ps = append(ps, Place{Index: int32(i)})
		}
		return ps
	}
	is := func(got, want Code) {
		t.Helper()
		if got != want {
			t.Errorf("code %d, want %d", got, want)
		}
	}
	is(s.Begin("g", "a", nil, parts(3)), errcode.None)
	is(s.Begin("g", "b", nil, parts(placesMax)), errcode.ShareSessionLimitReached)
	is(s.Begin("g", "b", nil, parts(placesMax-3)), errcode.None)
	is(s.Begin("g", "c", nil, nil), errcode.ShareSessionLimitReached)
	is(s.Begin("g", "b", nil, nil), errcode.None) // in the place of the one that it had
	ps, code := s.Next("g", "a", 1, parts(5), parts(1))
	if is(code, errcode.None); len(ps) != 4 || ps[0].Index != 2 || ps[3].Index != 1 {
		t.Errorf("the session's turn is %v", ps)
	}
	_, code = s.Next("g", "a", 1, nil, nil)
	is(code, errcode.InvalidShareSessionEpoch)
	is(s.End("g", "a"), errcode.None)
	is(s.End("g", "b"), errcode.None)
	if s.places != 0 || len(s.groups) != 0 {
		t.Errorf("%d partitions and %d groups are left", s.places, len(s.groups))
	}
}

func TestSessionEpochsMustFollowEachOther(t *testing.T) {
	n := newNode(t)
	n.Begin("g", "a", nil, nil)
	for i, c := range []struct {
		member string
		epoch  int32
		want   Code
	}{
		{"a", 0, errcode.InvalidShareSessionEpoch}, {"b", 0, errcode.InvalidShareSessionEpoch}, {"b", 1, errcode.ShareSessionNotFound},
		{"b", -1, errcode.ShareSessionNotFound}, {"a", -1, errcode.None}, {"a", 2, errcode.InvalidShareSessionEpoch},
		{"a", 1, errcode.None}, {"a", 1, errcode.InvalidShareSessionEpoch}, {"a", 2, errcode.None},
	} {
		if got := n.Step("g", c.member, c.epoch); got != c.want {
			t.Errorf("step %d: got code %d, want %d", i, got, c.want)
		}
	}
	n.sessions[member{"g", "a"}].next = math.MaxInt32
	if parts, code := n.Next("g", "a", math.MaxInt32, nil, nil); parts != nil || code != errcode.None || n.Step("g", "a", 1) != errcode.None {
		t.Errorf("epoch 1 does not follow the highest one: %v, code %d", parts, code)
	}
	if code := n.End("g", "b"); code != errcode.ShareSessionNotFound {
		t.Errorf("an unknown session was ended: code %d", code)
	}
}

func TestSessionTracksItsPartitions(t *testing.T) {
	n := newNode(t)
	p, q, r := Place{Index: 1}, Place{Index: 2}, Place{Index: 3}
	n.Begin("g", "a", nil, []Place{p, p})
	parts, _ := n.Next("g", "a", 1, []Place{p, q, q, r}, []Place{r})
	tells := func(p Place, failed bool) bool { return n.Tells("g", "a", p, failed) }
	got := fmt.Sprint(len(parts), n.places, tells(p, false), tells(r, false), n.Tells("g", "b", p, false),
		tells(q, false), tells(q, false), tells(q, true), tells(q, false), tells(q, false))
	if want := "2 2 false false true true false true true false"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	n.places += placesMax - 3 // of other sessions
	if _, code := n.Next("g", "a", 2, []Place{r}, nil); code != errcode.None || n.Begin("g", "a", nil, []Place{p, q, r}) != errcode.None {
		t.Errorf("the last partition that fits was refused: code %d", code)
	}
	if _, code := n.Next("g", "a", 1, []Place{{}}, nil); code != errcode.ShareSessionLimitReached || len(n.sessions) != 0 {
		t.Errorf("one partition too many: got code %d and %d sessions", code, len(n.sessions))
	}
}

func TestEndOfASessionReturnsItsRecords(t *testing.T) {
	for name, end := range map[string]func(*node, string){
		"request":    func(n *node, id string) { n.End("g", id) },
		"connection": func(n *node, id string) { n.Closed(id) },
	} {
		t.Run(name, func(t *testing.T) {
			n := nodeWithRecords(t)
			n.fetch("a")
			n.fetch("b")
			n.expect(1, "")
			end(n, "a")
			n.expect(0, "a: nothing; b: 0-4x2")
			n.latency.store = 10 * core.Millisecond
			n.acknowledge("b", 0, 0, inflight.Accept)
			end(n, "b")
			n.expect(10, "b: code 0")
			n.expect(10, "")
			if n.expectStored("1 [{1 4 0 2}]"); len(n.parts) != 0 {
				t.Error("a partition outlasts its group's last session")
			}
			n.fetch("c", records(0))
			end(n, "c")
			n.expect(0, "c: nothing")
			n.fetch("c", func(q *Fetch) { q.From[0].Index = 1 })
			n.expect(1000, "c: nothing")
			end(n, "c")
			if n.expect(0, ""); len(n.parts) != 0 {
				t.Error("an unchanged partition outlasts its group's last session")
			}
		})
	}
}

func TestRecordsAreNotAcquiredForAFetchThatHasEnded(t *testing.T) {
	n := nodeWithRecords(t)
	n.produce(0, 1)
	n.fetch("b")
	n.fetch("c")
	n.End("g", "b")
	n.expect(0, "b: nothing; c: 5-5x1")
}

func TestFailuresOfTheNodeDoNotCountAsDeliveries(t *testing.T) {
	freeze := func(n *node, d core.Time) {
		n.w.now += d
		for i := range n.w.events {
			n.w.events[i].at = max(n.w.events[i].at, n.w.now)
		}
	}
	for name, fail := range map[string]func(*node){
		"kill":                         func(n *node) { n.w.events, n.Shares = nil, New(n.cfg) },
		"lock expires during a freeze": func(n *node) { freeze(n, 2*lockTime) },
		"client times out during a freeze": func(n *node) {
			freeze(n, 10*core.Second)
			n.Closed("a")
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := nodeWithRecords(t)
			for range n.group.Limits.Deliveries + 1 {
				fail(n)
				n.expect(0, "")
				n.fetch("a")
				n.expect(0, "a: 0-4x1")
			}
			n.expect(lockTime/core.Millisecond, "")
			n.fetch("a")
			n.expect(0, "a: 0-4x2")
		})
	}
}
