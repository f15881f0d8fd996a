package standby

import (
	"fmt"
	"testing"

	"trine/internal/core"
)

func TestReactFollowsThePeersState(t *testing.T) {
	primary := State{Phase: Primary, Term: 3, PeerSequence: 4}
	yielding := State{Phase: Yielding, Term: 3, PeerSequence: 7}
	switching := State{Phase: Switching, Term: 3, Ready: true}
	for _, c := range []struct {
		name      string
		own, peer State
		selection bool
		want      State
		unchanged bool
	}{
		{name: "a primary yields to a new attempt", own: primary, peer: State{Phase: Switching, Term: 3, Sequence: 7}, want: yielding},
		{name: "a primary ignores an attempt that was canceled", own: primary, peer: State{Phase: Switching, Term: 3, Sequence: 4}, unchanged: true},
		{name: "a primary ignores an attempt of an earlier term", own: primary, peer: State{Phase: Switching, Term: 2, Sequence: 9}, unchanged: true},
		{name: "a primary ignores a standby", own: primary, peer: State{Phase: Standby, Term: 3, Sequence: 9}, unchanged: true},
		{name: "a primary ignores a former primary", own: primary, peer: State{Phase: Primary, Term: 2, Sequence: 9}, unchanged: true},
		{name: "a takeover ends before the next switch", own: State{Phase: TakingOver, Term: 3},
			peer: State{Phase: Switching, Term: 3, Sequence: 9}, unchanged: true},
		{name: "a higher term fences a primary", own: primary, peer: State{Phase: TakingOver, Term: 4},
			want: State{Phase: Fenced, Term: 3, PeerTerm: 4, PeerSequence: 4}},
		{name: "a higher term fences a takeover", own: State{Phase: TakingOver, Term: 4}, peer: State{Phase: Primary, Term: 5},
			want: State{Phase: Fenced, Term: 4, PeerTerm: 5}},

		{name: "a recorded cancellation resumes writes", own: yielding, peer: State{Phase: Standby, Term: 3, Sequence: 8},
			want: State{Phase: Primary, Term: 3, PeerSequence: 8}},
		{name: "a message from before the attempt does not", own: yielding, peer: State{Phase: Standby, Term: 3, Sequence: 6}, unchanged: true},
		{name: "a later attempt replaces the current one", own: yielding, peer: State{Phase: Switching, Term: 3, Sequence: 9},
			want: State{Phase: Yielding, Term: 3, PeerSequence: 9}},
		{name: "a completed switch needs no rejoin", own: yielding, peer: State{Phase: TakingOver, Term: 4, Switched: 7, EpochMin: 50},
			want: State{Phase: Standby, Term: 4, PeerTerm: 4, PeerSequence: 7, EpochMin: 50, Ready: true}},
		{name: "a selection compares its streams after a switch", own: yielding, peer: State{Phase: Primary, Term: 4, Switched: 7},
			selection: true, want: State{Phase: Joining, Term: 4, PeerTerm: 4, PeerSequence: 7}},
		{name: "a promotion during a switch fences", own: yielding, peer: State{Phase: Primary, Term: 4},
			want: State{Phase: Fenced, Term: 3, PeerTerm: 4, PeerSequence: 7}},
		{name: "a switch from another term fences", own: yielding, peer: State{Phase: Primary, Term: 6, Switched: 7},
			want: State{Phase: Fenced, Term: 3, PeerTerm: 6, PeerSequence: 7}},

		{name: "a switch ends if the primary is promoted", own: switching, peer: State{Phase: Primary, Term: 5},
			want: State{Phase: Standby, Term: 5, PeerTerm: 5, Ready: true}},
		{name: "a switch waits for the primary", own: switching, peer: State{Phase: Yielding, Term: 3, Sequence: 9}, unchanged: true},
		{name: "a fenced cluster remembers the highest term", own: State{Phase: Fenced, Term: 3, PeerTerm: 4},
			peer: State{Phase: Primary, Term: 6}, want: State{Phase: Fenced, Term: 3, PeerTerm: 6}},
		{name: "a fenced cluster ignores a delayed message", own: State{Phase: Fenced, Term: 3, PeerTerm: 4},
			peer: State{Phase: Standby, Term: 3, Sequence: 9}, unchanged: true},
		{name: "a joining cluster remembers the highest term", own: State{Phase: Joining, Term: 3},
			peer: State{Phase: Primary, Term: 6}, want: State{Phase: Joining, Term: 3, PeerTerm: 6}},
		{name: "a standby adopts only the term of a primary", own: switching, peer: State{Phase: Fenced, Term: 5}, unchanged: true},
		{name: "an unknown phase has no effect", own: yielding, peer: State{Phase: "new", Term: 3, Sequence: 9}, unchanged: true},
	} {
		if c.unchanged {
			c.want = c.own
		}
		got := c.own.react(c.peer, !c.selection)
		if got != c.want {
			t.Errorf("%s: got %+v, want %+v", c.name, got, c.want)
		}
		if again := got.react(c.peer, !c.selection); again != got {
			t.Errorf("%s: a duplicate message changed %+v to %+v", c.name, got, again)
		}
	}
}

func TestPromotedTermExceedsEveryTermOfThePeer(t *testing.T) {
	for own, want := range map[State]int64{
		{Phase: Standby, Term: 3}:             4,
		{Phase: Switching, Term: 3}:           4,
		{Phase: Yielding, Term: 3}:            5,
		{Phase: Fenced, Term: 3, PeerTerm: 5}: 6,
	} {
		if got := own.promotedTerm(); got != want {
			t.Errorf("%+v: got term %d, want %d", own, got, want)
		}
	}
}

func TestOnlyAChangeOfWritabilityChangesTheReadOnlyKeys(t *testing.T) {
	for _, tt := range []struct {
		from, to Phase
		changes  int
	}{{Primary, Primary, 0}, {TakingOver, Primary, 1}, {Primary, Fenced, 2}, {Fenced, Joining, 0}} {
		if got := readOnlyChanges(tt.from, tt.to, &fakeCluster{}); len(got) != tt.changes {
			t.Errorf("from %s to %s: got %+v, want %d changes", tt.from, tt.to, got, tt.changes)
		}
		if got := readOnlyChanges(tt.from, tt.to, &scriptedCluster{partial: true}); got != nil {
			t.Errorf("from %s to %s with a selection: got %+v, want no changes", tt.from, tt.to, got)
		}
	}
}

func TestFormerPrimaryAwaitsTheFenceOfItsSelectedStreams(t *testing.T) {
	streamWith := func(name string, role core.Role) *core.Stream {
		return &core.Stream{Definition: core.Definition{Name: name, Role: role}}
	}
	others, rules := []*core.Stream{streamWith("a", core.RoleFenced), streamWith("local", core.RoleOwn)}, &scriptedCluster{}
	for phase, want := range map[Phase]bool{
		Yielding: true, Fenced: true, Joining: true, Primary: false, TakingOver: false, Standby: false, Switching: false,
	} {
		s := State{Phase: phase}
		expectEqual(t, fmt.Sprint(phase, " with a writable stream"), s.AwaitsFence(rules, append(others, streamWith("b", core.RoleOwn))), want)
		expectEqual(t, fmt.Sprint(phase, " without one"), s.AwaitsFence(rules, others), false)
	}
}
