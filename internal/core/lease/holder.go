package lease

import "trine/internal/core"

// Holder is a node's own lease.
//
// A valid lease means that no other node can take over now. It does not mean that none did while the lease
// was expired: a node that was paused gets answers again before it learns that it was replaced. Each
// uninterrupted lease therefore has a number, and the caller verifies its leaderships once for each number:
//
//	expired ── acquired as number n ─┬─▶ Raft group: a majority confirms the epoch for n
//	                                 └─▶ other streams: the metadata is synchronized for n (Current)
type Holder struct {
	self      core.DiskID
	expiry    map[core.NodeID]core.Time // when each peer's support ends
	number    uint64
	synced    uint64 // the last number for which the metadata was synchronized
	requested uint64 // the number for which a synchronization is in progress
}

// NewHolder returns the lease of the node on the given disk. No peer supports it yet.
func NewHolder(self core.DiskID) Holder {
	return Holder{self: self, expiry: map[core.NodeID]core.Time{}}
}

// Valid reports whether a majority of the voters support this node. A voter always supports itself.
// Valid is called for every delivery and does not allocate.
func (h *Holder) Valid(now core.Time, voters []core.Member) bool {
	n := 0
	for i := range voters {
		if v := &voters[i]; v.Disk == h.self || h.expiry[v.Node] > now {
			n++
		}
	}
	return n > len(voters)/2
}

// SoleVoter reports whether this node is the only voter, in which case no other node can replace it.
func (h *Holder) SoleVoter(voters []core.Member) bool {
	return len(voters) == 1 && voters[0].Disk == h.self
}

// Answer is a peer's answer to a heartbeat.
type Answer struct {
	From     core.NodeID
	Sent     core.Time // when this node sent the heartbeat
	Duration core.Time // how long the peer's support lasts
}

// Renew records an answer, and reports whether it began a new lease, which has the next number.
func (h *Holder) Renew(now core.Time, voters []core.Member, a Answer) (acquired bool) {
	if a.Sent <= 0 || a.Sent > now {
		return false
	}
	valid := h.Valid(now, voters)
	h.expiry[a.From] = max(h.expiry[a.From], a.Sent+a.Duration)
	if valid || !h.Valid(now, voters) {
		return false
	}
	h.number++
	return true
}

// Drop discards a peer's support. Call it when the connection ends: the peer may have restarted.
func (h *Holder) Drop(peer core.NodeID) { delete(h.expiry, peer) }

// Release discards the support of all peers.
func (h *Holder) Release() { clear(h.expiry) }

// Number returns the number of the current or last lease, or 0 if peers have not granted one yet.
func (h *Holder) Number() uint64 { return h.number }

// Expired reports whether this node had a lease and has lost it.
func (h *Holder) Expired(now core.Time, voters []core.Member) bool {
	return h.number > 0 && !h.Valid(now, voters)
}

// Current reports whether the lease is valid and this node has applied all metadata that was committed
// before the lease began.
func (h *Holder) Current(now core.Time, voters []core.Member) bool {
	return h.SoleVoter(voters) || h.synced == h.number && h.Valid(now, voters)
}

// BeginSync reports whether the caller must synchronize the metadata now. If so, the caller passes the
// returned number to EndSync afterward.
func (h *Holder) BeginSync() (number uint64, needed bool) {
	if h.number == h.synced || h.number == h.requested {
		return 0, false
	}
	h.requested = h.number
	return h.number, true
}

// EndSync records the outcome of a synchronization, and reports whether it counts. After a failure,
// BeginSync asks for another one.
func (h *Holder) EndSync(number uint64, err error) bool {
	if number != h.requested {
		return false
	}
	if err != nil {
		h.requested = 0
		return false
	}
	h.synced = number
	return true
}
