package monitor

import (
	"context"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front/interop/sharing"
)

// TestOnlyGroupsThatFallBehindAreReported simulates ten minutes of a partition that receives 30 messages per second,
// and judges the group every second of the last five.
func TestOnlyGroupsThatFallBehindAreReported(t *testing.T) {
	const arriving = 30
	for name, c := range map[string]struct {
		reads, commitEveryMs int64 // messages per second
		members              int
		timestampAgeMs       int64
		behind               bool
	}{
		"default commit interval":     {reads: 30, commitEveryMs: 5100, members: 1},
		"checkpoints, no members":     {reads: 30, commitEveryMs: 60_000},
		"old timestamps":              {reads: 30, commitEveryMs: 5100, members: 1, timestampAgeMs: 3_600_000},
		"reads a third":               {reads: 10, commitEveryMs: 1000, members: 1, behind: true},
		"stopped, with a member":      {commitEveryMs: 1000, members: 1, behind: true},
		"stopped, without any member": {commitEveryMs: 1000, behind: true},
	} {
		var commits commitSampler
		for ms := int64(5000); ms <= 600_000; ms += 1000 {
			offset := core.Offset(ms / c.commitEveryMs * c.commitEveryMs * c.reads / 1000)
			g := Group{Name: "g", MemberCount: c.members, Partitions: []Progress{{Stream: 7, Offset: &offset}}}
			if ms%sampleEvery.Milliseconds() == 0 {
				commits.take(ms, []Group{g})
			}
			if ms < 300_000 {
				continue
			}
			f := &figures{of: map[core.StreamID]*figure{7: {Committed: core.Offset(ms * arriving / 1000), Rates: &[3]float64{arriving}}}}
			g.measure(f)
			age := *g.Lag*1000/arriving + c.timestampAgeMs
			g.Partitions[0].LagMs, g.Change = &age, g.growth(commits.rate(&g))
			if got := g.fallsBehind(commits.rate(&g), f); got != c.behind || c.behind && *g.Change != float64(arriving-c.reads) {
				t.Errorf("%s, after %d ms: reported %v, with lag %d growing by %v", name, ms, got, *g.Lag, *g.Change)
				break
			}
		}
	}
}

// stalled is a source whose coordinators do not answer.
type stalled struct{ reading }

func (stalled) Protocol() sharing.Protocol { return "kafka" }

func (stalled) Groups(ctx context.Context) ([]Group, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestGroupsAreListedAsLastSampledWhenTheMajorityIsLost(t *testing.T) {
	s := newShop(t)
	s.survey.sources = []Source{stalled{}}
	s.survey.commits.take(5000, []Group{{Protocol: "kafka", Name: "billing"}})
	nodes := s.Cluster().Nodes()
	nodes[0].Doubted = true
	time.AfterFunc(50*time.Millisecond, func() { s.SetNodes(nodes) }) // while the request waits
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if all, err := s.survey.Groups(ctx); err != nil || len(all.Items) != 1 {
		t.Errorf("got %+v, %v; want the group billing", all, err)
	}
}
