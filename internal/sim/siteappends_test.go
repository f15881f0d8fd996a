package sim

import (
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/stream"
)

// remoteHost returns a host that neither leads a stream nor runs the link, the stream's leader, and their wire.
func (s *site) remoteHost(name string) (*host, *Node, *wire) {
	led, _ := s.anyHost().topic(name)
	leader := s.w.Nodes[led.Leader-1]
	other := s.w.Nodes[slices.IndexFunc(s.w.Nodes, func(n *Node) bool { return n != leader && n != s.workerHost().n })]
	return s.host(other), leader, s.w.wire(leader.ID, other.ID)
}

func expectReached(t *testing.T, x *sites, situation string) {
	t.Helper()
	if x.reached[situation] == 0 {
		t.Errorf("the story did not reach %q", situation)
	}
}

func TestWriteConfirmedWithoutAnOffsetMayBeTrimmed(t *testing.T) {
	t.Parallel()
	runSiteStory(t, threeAndOne, func(x *sites, primary, _ *site) {
		h, leader, w := primary.remoteHost(trimmedLog)
		w.dropped[w.direction(leader)] = true // the host will send all batches again
		for range 2 * stream.WindowBatches {
			h.produce(trimmedLog, &write{}, nil)
			x.Run(5 * core.Millisecond)
		}
		w.dropped = [2]bool{}
		w.end("fault")
		x.Run(5 * core.Second)
		expectReached(t, x, "write confirmed without an offset")
	})
}

func TestWriteSentToAStandbyBelongsToTheTermOfItsPromotion(t *testing.T) {
	t.Parallel()
	runSiteStory(t, threeAndOne, func(x *sites, first, second *site) {
		second.takeOver()
		if !x.settle() {
			return
		}
		h, _, w := first.remoteHost(compactedLog)
		w.last[w.direction(h.n)][core.LaneBulk] = x.now + 300*core.Millisecond // the write arrives after the promotion
		h.produce(compactedLog, &write{key: "0"}, func(err error) { x.log("the delayed write returned %v", err) })
		first.takeOver()
		x.settle()
		x.Run(12 * core.Second) // compaction removes the write
		expectReached(t, x, "write appended in a later term")
	})
}
