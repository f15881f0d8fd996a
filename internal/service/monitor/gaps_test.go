package monitor

import (
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/events"
)

// promoted returns a stream with messages at the offsets 0 to 4 and 1005 to 1007.
func (s *shop) promoted(name string) *core.Stream {
	s.Helper()
	apply := func(change core.Change) {
		if err := front.AwaitUpdate(s.Context(), s.Cluster(), front.Applying(change)); err != nil {
			s.Fatal(err)
		}
		s.Idle()
	}
	apply(core.Change{Define: &core.Definition{Name: name, Policy: core.Single(core.FlushLazy), Keep: core.Keep{BytesMax: 1 << 30}}})
	s.publish(s.Streams().Lookup(name), make([]core.Record, 5)...)
	for _, role := range []core.RoleChange{{Role: core.RoleFenced}, {Role: core.RoleFollowing}, {Role: core.RoleOwn, Skip: 1000}} {
		apply(core.Change{Stream: name, Alter: &core.Alteration{Role: &role}, Copied: true})
	}
	s.publish(s.Streams().Lookup(name), make([]core.Record, 3)...)
	return s.Streams().Lookup(name)
}

func groupAt(st *core.Stream, offset core.Offset, settled int64) Group {
	return Group{Protocol: "kafka", Name: "billing", Partitions: []Progress{{Topic: "orders", Stream: st.ID, Offset: &offset, Settled: settled}}}
}

func TestCountAndLagExcludeTheGap(t *testing.T) {
	s := newShop(t)
	st := s.promoted("orders")
	full, err := s.survey.askFigures(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var topic counted
	topic.add(full.of[st.ID])
	if topic.stored != 8 {
		t.Errorf("got %d stored messages, want 8", topic.stored)
	}
	for name, c := range map[string]struct {
		offset, next core.Offset
		settled, lag int64
	}{
		"before the gap":             {offset: 3, lag: 5, next: 3},
		"at the gap":                 {offset: 5, lag: 3, next: 1005},
		"after the gap":              {offset: 1006, lag: 2, next: 1006},
		"share group before the gap": {offset: 3, settled: 1, lag: 4, next: 3},
		"share group across the gap": {offset: 3, settled: 1002, lag: 3, next: 3},
	} {
		for _, f := range []*figures{full, s.survey.logEnds(t.Context())} {
			g := groupAt(st, c.offset, c.settled)
			g.measure(f)
			if next := g.Partitions[0].next(); *g.Lag != c.lag || next != c.next {
				t.Errorf("%s: got lag %d from offset %d, want %d from %d", name, *g.Lag, next, c.lag, c.next)
			}
		}
	}
}

func TestIncomingRateExcludesTheGap(t *testing.T) {
	// The last sample follows a switch, after which the leader no longer knows the gap.
	_, track := said(t, core.Figures{Committed: 5}, core.Figures{Committed: 1015, Gap: core.OffsetGap{From: 5, To: 1005}},
		core.Figures{Committed: 1025})
	if got := track.rates(rateOver).in; got != 2 {
		t.Errorf("got %v messages per second, want 2", got)
	}
}

func TestCommitRateExcludesTheGap(t *testing.T) {
	s := newShop(t)
	st := s.promoted("orders")
	survey := &Survey{core: s.Broker, nodes: s.survey.nodes, sampler: s.survey.sampler} // without a concurrent sampler of groups
	var g Group
	for i, offset := range []core.Offset{3, 1008} {
		g = groupAt(st, offset, 0)
		survey.discountGaps(t.Context(), []Group{g})
		survey.commits.take(int64(i+1)*sampleEvery.Milliseconds(), []Group{g})
	}
	if got := *survey.commits.rate(&g).PerSecond; got != 1 {
		t.Errorf("got %v messages per second, want 1", got)
	}
}

func TestExpiredGapIsNotReportedAsLoss(t *testing.T) {
	s := newShop(t)
	st := s.promoted("orders")
	recorded := events.NewEvents(func() core.Stamp { return s.Now().Wall })
	survey := &Survey{core: s.Broker}
	survey.ReportExpiriesTo(recorded)
	for _, start := range []core.Offset{0, 1005, 1007} {
		ends := &figures{of: map[core.StreamID]*figure{st.ID: {Start: start, Gap: core.OffsetGap{From: 5, To: 1005}}}}
		survey.reportExpiries(t.Context(), []Group{groupAt(st, 5, 0)}, ends)
	}
	if got := recorded.Since(0, events.EventLoss); len(got) != 1 || !strings.Contains(got[0].Text, "missed 2 messages") {
		t.Errorf("got the events %+v, want one about the 2 messages after the gap", got)
	}
}
