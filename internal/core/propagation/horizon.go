package propagation

import (
	"math"
	"slices"

	"trine/internal/core"
)

// Forever is the horizon of a node that is the only voter.
const Forever = core.Time(math.MaxInt64)

// pendingMax limits the answers of one voter that wait for the metadata. Further ones replace the newest.
const pendingMax = 64

// Horizon tracks up to which time this node has applied every confirmed change. The zero value is ready to use.
type Horizon struct {
	voters map[core.NodeID]*answers
	times  []core.Time // reused by Until
}

// answers are those of one voter.
type answers struct {
	until   core.Time // the latest expiry among those whose index is applied
	pending []answer  // the others, oldest first
}

type answer struct {
	index  core.Index
	expiry core.Time
}

// Answered records that a peer had applied the metadata up to index when it answered a heartbeat. The answer expires
// with the support that it gives to this node's lease.
func (h *Horizon) Answered(peer core.NodeID, index core.Index, expiry core.Time) {
	a := h.voters[peer]
	if a == nil {
		if h.voters == nil {
			h.voters = map[core.NodeID]*answers{}
		}
		a = &answers{}
		h.voters[peer] = a
	}
	if n := len(a.pending); n > 0 && (n == pendingMax || a.pending[n-1].index >= index) {
		a.pending = a.pending[:n-1]
	}
	a.pending = append(a.pending, answer{index, expiry})
}

// Drop discards a peer's answers. Call it when the connection ends, because the peer may then declare this node failed
// without waiting.
func (h *Horizon) Drop(peer core.NodeID) { delete(h.voters, peer) }

// Until returns the horizon: this node has applied every change that is confirmed before that time. The time may be in
// the past, or 0.
func (h *Horizon) Until(self core.DiskID, applied core.Index, voters []core.Member) core.Time {
	h.times = h.times[:0]
	for _, v := range voters {
		switch a := h.voters[v.Node]; {
		case v.Disk == self:
			h.times = append(h.times, Forever)
		case a != nil:
			h.times = append(h.times, a.advance(applied))
		}
	}
	majority := len(voters)/2 + 1
	if len(h.times) < majority {
		return 0
	}
	slices.Sort(h.times)
	return h.times[len(h.times)-majority]
}

// advance counts the answers up to an index, and returns the latest expiry.
func (a *answers) advance(applied core.Index) core.Time {
	a.pending = slices.DeleteFunc(a.pending, func(p answer) bool {
		if p.index <= applied {
			a.until = max(a.until, p.expiry)
		}
		return p.index <= applied
	})
	return a.until
}
