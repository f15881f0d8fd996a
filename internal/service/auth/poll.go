package auth

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/util/uptime"
)

const (
	stalledWait = 400 * time.Millisecond // for a node with a stalled disk, which usually answers from memory
	unheardWait = time.Second            // for a node that is not heard, if the failure timeout is longer
	pollCheck   = 50 * time.Millisecond
)

// Poll is Ask for a GET whose answer the caller can do without. It stops waiting as soon as the failure
// detector knows that the node will not answer.
func (n *Nodes) Poll(ctx context.Context, to core.NodeInfo, path string) ([]byte, error) {
	if err := n.unresponsive(to.Node, 0); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() { // ends when Poll returns
		tick := time.NewTicker(pollCheck)
		defer tick.Stop()
		for began := uptime.Now(); ctx.Err() == nil; {
			select {
			case <-ctx.Done():
			case <-tick.C:
				if err := n.unresponsive(to.Node, uptime.Since(began)); err != nil {
					cancel(err)
				}
			}
		}
	}()
	return n.Ask(ctx, to, http.MethodGet, path)
}

// unresponsive returns why a node that has not answered for some time will not, or nil if it may.
func (n *Nodes) unresponsive(id core.NodeID, waited time.Duration) error {
	nodes := n.cluster.Nodes()
	for i := range nodes {
		switch v := &nodes[i]; {
		case v.Self && slices.Contains(v.Health.Unreachable, id),
			v.Self && slices.Contains(v.Health.Unheard, id) && waited >= unheardWait,
			v.Node == id && (!v.Reachable() || v.Health.Isolated && waited >= stalledWait):
			return fmt.Errorf("node %d is unreachable", id)
		case v.Node == id && v.Health.Disk == core.DiskStalled && waited >= stalledWait:
			return fmt.Errorf("node %d is not responding because its disk is stalled", id)
		}
	}
	return nil
}

// Prepare creates the secret that signs requests and sessions, unless it exists. Creating it needs a metadata
// quorum, so a node calls Prepare when it starts: status and logins must work once the quorum is lost.
func (n *Nodes) Prepare(ctx context.Context) error {
	_, err := n.secret(ctx)
	return err
}
