package catchup

import (
	"bytes"
	"maps"
	"slices"

	"trine/internal/core"
)

// Receiver runs the transfers to the replicas of one node. Call Poll after any other method that changes it.
type Receiver struct {
	Limit RateLimit

	budget      int
	sources     []*source
	lastRequest uint64
	acks        []pendingAck // in order of arrival
	buffered    int          // bytes of whole entries that are not on disk yet
	partial     int          // bytes of entries that have arrived in part
	disk        diskQueue
	out         Actions // for the next poll
}

// source is a peer from which entries are fetched.
type source struct {
	node      core.NodeID
	transfers map[core.StreamID]*Transfer
	waiting   []*Transfer // need a request; can include stopped ones
	heardAt   core.Time
}

// run is the state of a running transfer.
type run struct {
	source  *source
	through core.Index // the last index to fetch

	request     uint64 // ID of the open request, or 0
	requestEnd  core.Index
	requestedAt core.Time
	waiting     bool // it is in source.waiting

	received  core.Index // the entries below have arrived
	fragments [][]byte   // of the entry at received
	entries   []core.Entry
	buffered  int  // bytes of entries, and of those that are being written
	queued    bool // it is in the disk queue
}

type pendingAck struct {
	to        core.NodeID
	ack       *core.FillAck
	bytes     int
	arrivedAt core.Time
}

// NewReceiver returns a receiver that uses about budget bytes, and one entry for each source. Half of the budget is
// for entries in flight, and half for entries that wait for the disk.
func NewReceiver(budget int) *Receiver { return &Receiver{budget: max(budget, budgetMin)} }

// Bytes returns the size of the data that the receiver has in memory.
func (r *Receiver) Bytes() int { return r.buffered + r.partial }

// Start fetches the entries of t up to an index from a peer. If t is already fetching fewer entries from that peer, it
// is extended without interruption.
func (r *Receiver) Start(t *Transfer, from core.NodeID, through core.Index) {
	src := r.source(from)
	if t.source != src || through < t.through {
		r.Stop(t)
		if other := src.transfers[t.Stream]; other != nil {
			r.Stop(other)
		}
		t.source, t.received, src.transfers[t.Stream] = src, t.Next, t
	}
	t.through = through
	r.advance(t)
}

// Stop interrupts a transfer, and discards the entries that it has not passed to the disk. The source learns of this
// from the acknowledgment of its next piece.
func (r *Receiver) Stop(t *Transfer) {
	if !t.Running() {
		return
	}
	r.closeRequest(t)
	r.buffered -= t.buffered
	r.disk.remove(t)
	delete(t.source.transfers, t.Stream)
	t.run = run{}
}

// Disconnected fails the transfers from a peer whose connections have ended.
func (r *Receiver) Disconnected(node core.NodeID) {
	r.acks = slices.DeleteFunc(r.acks, func(a pendingAck) bool { return a.to == node })
	src := r.source(node)
	for _, id := range slices.Sorted(maps.Keys(src.transfers)) {
		r.fail(src.transfers[id])
	}
	r.sources = slices.DeleteFunc(r.sources, func(s *source) bool { return s == src })
}

// Silence returns for how long t has been waiting for its source, without that source sending anything.
func (r *Receiver) Silence(now core.Time, t *Transfer) core.Time {
	if t.request == 0 || len(r.acks) > 0 { // the source may be waiting for this node
		return 0
	}
	return now - max(t.requestedAt, t.source.heardAt)
}

// Receive processes a piece from a peer.
func (r *Receiver) Receive(now core.Time, from core.NodeID, m *core.Filled) {
	src := r.source(from)
	src.heardAt = now
	if t := src.transfers[m.Stream]; t != nil && t.request == m.ID && m.ID != 0 {
		r.accept(t, m)
	}
	if m.Piece == 0 { // a refusal
		return
	}
	size := sizeOf(m.Entries)
	ack := &core.FillAck{Stream: m.Stream, Piece: m.Piece}
	if t := src.transfers[m.Stream]; (t == nil || t.request != m.ID) && !m.Done {
		ack.Cancel = m.ID
	}
	if size == 0 { // it costs nothing, and may stand for appends, to which the limits do not apply
		ack.Window = r.window()
		r.out.send(from, ack)
		return
	}
	r.acks = append(r.acks, pendingAck{from, ack, size, now})
}

// accept adds a piece to the transfer that has requested it.
func (r *Receiver) accept(t *Transfer, m *core.Filled) {
	if m.Kind != core.OK || !t.continuedBy(m) {
		r.fail(t)
		return
	}
	t.Start = max(t.Start, m.Start)
	entries := m.Entries
	if m.Partial {
		t.fragments, t.received = append(t.fragments, entries[0].Data), m.Next
		r.partial += len(entries[0].Data)
		return
	}
	if len(t.fragments) > 0 {
		entries = slices.Clone(entries)
		entries[0].Data = bytes.Join(append(t.fragments, entries[0].Data), nil)
		r.dropFragments(t)
	}
	size := sizeOf(entries)
	t.entries, t.received = append(t.entries, entries...), min(m.Next, t.requestEnd+1)
	t.buffered, r.buffered, r.disk.bytes = t.buffered+size, r.buffered+size, r.disk.bytes+size
	if t.received > t.requestEnd {
		r.closeRequest(t)
	}
	r.advance(t)
}

// continuedBy reports whether a piece follows what t has received, and whether its source has the whole range.
func (t *Transfer) continuedBy(m *core.Filled) bool {
	if len(m.Entries) > 0 && m.Entries[0].Index < t.received {
		return false
	}
	if len(t.fragments) > 0 && (len(m.Entries) == 0 || m.Entries[0].Index != t.received) {
		return false
	}
	if m.Partial {
		return len(m.Entries) == 1 && m.Entries[0].Index == m.Next && m.Next <= t.requestEnd
	}
	return m.Next > t.received && (!m.Done || m.Next > t.requestEnd)
}

// advance schedules the next request and the next write of a running transfer, or finishes it.
func (r *Receiver) advance(t *Transfer) {
	if !t.complete() && t.request == 0 && !t.waiting {
		t.waiting, t.source.waiting = true, append(t.source.waiting, t)
	}
	switch {
	case len(t.entries) > 0 || t.complete() && !t.begun:
		r.disk.add(t)
	case t.complete() && t.writes == 0:
		t.Next = t.received
		r.Stop(t)
		r.out.Finished = append(r.out.Finished, t)
	}
}

// complete reports whether all entries of a running transfer have arrived.
func (t *Transfer) complete() bool { return t.received > t.through }

// Written records that a write has completed.
func (r *Receiver) Written(t *Transfer) {
	t.writes--
	if !t.Running() {
		return
	}
	size := r.disk.written(t)
	t.buffered, r.buffered = t.buffered-size, r.buffered-size
	r.advance(t)
}

// Poll returns the actions that are due.
func (r *Receiver) Poll(now core.Time) Actions {
	for len(r.acks) > 0 && r.hasRoom(now) {
		a := r.acks[0]
		r.acks = r.acks[1:]
		r.Limit.charge(now, a.bytes)
		a.ack.Delay, a.ack.Window = now-a.arrivedAt, r.window()
		r.out.send(a.to, a.ack)
	}
	for _, src := range r.sources {
		r.request(now, src)
	}
	r.disk.poll(now, min(batchMin, r.budget/4), &r.out)
	out := r.out
	r.out = Actions{}
	return out
}

// hasRoom reports whether the budget and the rate limit allow more entries.
func (r *Receiver) hasRoom(now core.Time) bool {
	if at := r.Limit.blockedUntil(now); at != 0 {
		r.out.wake(at)
		return false
	}
	return r.buffered < r.budget/2
}

// window returns how much each source may have in flight.
func (r *Receiver) window() int {
	active := 0
	for _, src := range r.sources {
		active += min(len(src.transfers), 1)
	}
	return max(r.Limit.burst(r.budget/2)/max(active, 1), 1)
}

// request sends the requests of the waiting transfers. A source limits its pieces itself, so it gets all
// requests at once, and many small streams cost no more round trips than one.
func (r *Receiver) request(now core.Time, src *source) {
	for ; len(src.waiting) > 0; src.waiting = src.waiting[1:] {
		t := src.waiting[0]
		if t.source != src || !t.waiting {
			continue
		}
		r.lastRequest++
		t.waiting, t.request, t.requestEnd, t.requestedAt = false, r.lastRequest, t.through, now
		r.out.send(src.node, &core.Fill{Stream: t.Stream, ID: t.request, From: t.received, Through: t.through, Window: r.window()})
	}
	src.waiting = nil
}

func (r *Receiver) closeRequest(t *Transfer) {
	t.request = 0
	r.dropFragments(t)
}

func (r *Receiver) dropFragments(t *Transfer) {
	for _, f := range t.fragments {
		r.partial -= len(f)
	}
	t.fragments = nil
}

func (r *Receiver) fail(t *Transfer) {
	r.Stop(t)
	r.out.Failed = append(r.out.Failed, t)
}

func (r *Receiver) source(node core.NodeID) *source {
	for _, src := range r.sources {
		if src.node == node {
			return src
		}
	}
	src := &source{node: node, transfers: map[core.StreamID]*Transfer{}}
	r.sources = append(r.sources, src)
	return src
}
