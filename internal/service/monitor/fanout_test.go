package monitor

import (
	"context"
	"errors"
	"testing"
	"time"

	"trine/internal/core"
)

func TestFanOutKeepsAnswersAndStopsWaitingWithItsContext(t *testing.T) {
	s := newShop(t)
	nodes := make([]core.NodeInfo, 4)
	for i := range nodes {
		nodes[i].Node = core.NodeID(i + 1)
	}
	s.SetNodes(nodes)
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	refused := errors.New("refused")
	parts := FanOut(ctx, s.Cluster(), func(n *core.NodeInfo) bool { return n.Node != 2 }, func(n core.NodeInfo) (int, error) {
		switch n.Node {
		case 1:
			<-t.Context().Done() // does not answer
		case 3:
			return Decode[int](nil, refused)
		}
		return Decode[int]([]byte("42"), nil)
	})
	if len(parts) != 3 || parts[0].Node != 1 || !errors.Is(parts[0].Err, context.DeadlineExceeded) ||
		!errors.Is(parts[1].Err, refused) || parts[2].Node != 4 || parts[2].V != 42 || parts[2].Err != nil {
		t.Errorf("got %+v, want a timeout from node 1, an error from node 3 and 42 from node 4", parts)
	}
}
