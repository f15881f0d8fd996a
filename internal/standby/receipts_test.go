package standby

import (
	"fmt"
	"testing"

	"trine/internal/core"
)

func TestReceiptsFollowAStreamThroughItsTakeover(t *testing.T) {
	c := newRejoinCluster(t, State{Phase: TakingOver, Term: 2, TookOver: 2})
	l := c.add("log", core.RoleFollowing, "abcde")
	l.def.Origin, l.SourceEpoch, l.Stable = 100, 3, 4
	c.add("created since", core.RoleOwn, "a")
	for _, step := range []struct {
		name string
		do   func()
		want receipt
	}{
		{"no leader", func() { l.Leads = false }, receipt{Origin: 100}},
		{"copy", func() { l.Leads = true }, receipt{100, 5, 3, 4, false}},
		{"role is not committed", func() { l.def.Role, l.def.RoleRevision, l.Committed = core.RoleOwn, 9, 6 }, receipt{100, 5, 3, 4, false}},
		{"taken over", func() { l.Role, l.RoleRevision, l.TakenOverAt, l.TakenOverEpoch = core.RoleOwn, 9, 6, 7 }, receipt{100, 6, 7, 4, true}},
		{"leader is lost again", func() { l.Leads = false }, receipt{100, 6, 7, 4, true}},
		{"deleted", func() { delete(c.streams, "log") }, receipt{100, 6, 7, 4, true}},
	} {
		step.do()
		c.expectError(c.await(c.w.recordReceipts), "")
		c.expect(step.name, c.w.loadReceipts().List, []receipt{step.want})
		c.expect(step.name+": final", c.w.receiptsFinal == 2, step.want.Final)
	}
	c.expect("updates", c.putSizes, "[1 1 1]")
	c.setState(State{Phase: TakingOver, Term: 4, TookOver: 4})
	c.expect("receipts of the next takeover", c.w.loadReceipts(), &receipts{})
}

func TestReceiptsAreRecordedOnlyIfARejoinCanNeedThem(t *testing.T) {
	for name, tt := range map[string]struct {
		state         State
		partial, want bool
	}{
		"promotion":                {State{Phase: TakingOver, Term: 2, TookOver: 2}, false, true},
		"switch of a partial link": {State{Phase: TakingOver, Term: 2, TookOver: 2, Switched: 5}, true, true},
		"switch of a whole link":   {State{Phase: TakingOver, Term: 2, TookOver: 2, Switched: 5}, false, false},
		"never a standby":          {State{Phase: TakingOver, Term: 2}, false, false},
		"not a standby before":     {State{Phase: TakingOver, Term: 3, TookOver: 2}, false, false},
		"takeover is complete":     {State{Phase: Primary, Term: 2, TookOver: 2}, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			c := newRejoinCluster(t, tt.state)
			c.partial = tt.partial
			c.add("log", core.RoleFollowing, "a")
			c.expectError(c.await(c.w.recordReceipts), "")
			c.expect("has a receipt", len(c.w.loadReceipts().List) == 1, tt.want)
		})
	}
}

func TestPrimaryCompletesItsReceiptsInTheBackground(t *testing.T) {
	c := newRejoinCluster(t, State{Phase: Fenced, Term: 2, TookOver: 2})
	l := c.add("log", core.RoleOwn, "a")
	l.TakenOverAt = 1
	c.store(c.w.receiptChanges(map[uint64]receipt{l.def.Origin: {Origin: l.def.Origin}})...)
	c.expectError(c.await(c.w.tendReceipts), "")
	c.expect("refreshes while fenced", c.calls["progress"], 0)

	c.setState(State{Phase: Primary, Term: 2, TookOver: 2})
	c.failing = "put"
	c.expectError(c.await(c.w.tendReceipts), "injected")
	c.failing = ""
	for range 2 {
		c.expectError(c.await(c.w.tendReceipts), "")
	}
	c.expect("receipts", c.w.loadReceipts().List, []receipt{{Origin: l.def.Origin, End: 1, Final: true}})
	c.expect("refreshes", c.calls["progress"], 2)

	c.w.peerState = State{Phase: Standby, Term: 2}
	c.expectError(c.await(c.w.tendReceipts), "")
	c.expect("documents after the rejoin", len(c.Documents(receiptsPrefix)), 0)
}

func TestReceiptsAreOrderedOnlyIfThePromotionLeftNothingOut(t *testing.T) {
	for promotion, want := range map[*checkpoint]bool{nil: false, {Term: 2}: true, {Term: 1}: false,
		{Term: 2, LeftOut: []string{"log"}}: false, {Term: 2, LeftOutMore: true}: false} {
		c := newRejoinCluster(t, State{Phase: Primary, Term: 2, TookOver: 2})
		if promotion != nil {
			c.store(core.Change{Key: promotionKey, Value: marshal(promotion)})
		}
		c.expect(fmt.Sprintf("ordered after %+v", promotion), c.w.loadReceipts().Ordered, want)
	}
}

func TestLargeDocumentsAreWrittenInSeveralUpdates(t *testing.T) {
	changes := make([]core.Change, 5)
	for i := range changes {
		changes[i] = core.Change{Key: fmt.Sprint(i), Value: make([]byte, putBytesMax/2)}
	}
	for failing, want := range map[string]string{"": "[2 2 1]", "put": "[2]"} {
		c := newRejoinCluster(t, State{})
		c.failing = failing
		c.expect("failed", c.await(func(done func(error)) { c.w.putInBatches(changes, done) }) != nil, failing != "")
		c.expect("updates", c.putSizes, want)
	}
}
