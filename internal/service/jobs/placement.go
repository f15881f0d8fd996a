package jobs

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/util/uptime"
)

// claimStep is how long a node leaves an unclaimed job to each node that ranks higher.
const claimStep = 500 * time.Millisecond

func eligible(n core.NodeInfo) bool {
	return n.Alive && !n.Doubted && !n.Leaving && !n.Draining && !n.Witness
}

// MayRun reports whether this node may hold claims. A node that has lost contact with the majority may not, because
// the others are about to take its jobs over.
func MayRun(nodes []core.NodeInfo) bool { return eligible(*front.SelfIn(nodes)) }

// Unclaimed records since when each job has had no node. Delete the entry of a job that is removed.
type Unclaimed map[string]time.Time

// Due reports whether it is this node's turn to claim a job. Call it regularly for each job that the node does not
// run. available means that the job has no claim and that this node may run it. preferred may be 0.
func (u Unclaimed) Due(id string, available bool, preferred core.NodeID, nodes []core.NodeInfo) bool {
	if !available {
		delete(u, id)
		return false
	}
	if u[id].IsZero() {
		u[id] = uptime.Now()
	}
	return uptime.Since(u[id]) >= claimDelay(id, preferred, nodes)
}

// claimDelay returns how long this node must wait before it claims a job that has no node. Hashing spreads the jobs
// without a preferred node over the nodes.
func claimDelay(id string, preferred core.NodeID, nodes []core.NodeInfo) (delay time.Duration) {
	weight := func(n core.NodeID) uint64 {
		if n == preferred {
			return math.MaxUint64
		}
		sum := sha256.Sum256(fmt.Appendf(nil, "%d/%s", n, id))
		return binary.BigEndian.Uint64(sum[:])
	}
	own := weight(front.SelfIn(nodes).Node)
	for _, n := range nodes {
		if eligible(n) && weight(n.Node) > own {
			delay += claimStep
		}
	}
	return delay
}
