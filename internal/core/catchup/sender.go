package catchup

import (
	"slices"

	"trine/internal/core"
)

// forgetAfter is how long the measurements of an unused link remain valid.
const forgetAfter = 10 * core.Second

// Sender serves the requests of other nodes' receivers. It also paces the appends with which the leaders on this node
// bring lagging followers up to date. Call Poll after any other method that changes it.
type Sender struct {
	Limit RateLimit // does not apply to appends

	budget    int
	peers     []*destination
	reads     map[uint64]pendingRead
	lastRead  uint64
	lastPiece uint64
	out       Actions // for the next poll
}

// pendingRead is a read for a range.
type pendingRead struct {
	to       *destination
	outgoing *outgoing
}

// NewSender returns a sender that uses about budget bytes, and one entry for each peer. Half of the budget is for
// entries in flight, and half for entries that are read ahead.
func NewSender(budget int) *Sender {
	return &Sender{budget: max(budget, budgetMin), reads: map[uint64]pendingRead{}}
}

// Bytes returns the size of the entries that the sender has read ahead.
func (s *Sender) Bytes() (bytes int) {
	for _, d := range s.peers {
		for _, o := range d.front() {
			bytes += o.bytes
		}
	}
	return bytes
}

// Request accepts a peer's request. It replaces the peer's earlier request for a range of the same stream.
func (s *Sender) Request(now core.Time, from core.NodeID, m *core.Fill) {
	d := s.activate(now, from)
	if old := d.byStream[m.Stream]; old != nil {
		d.remove(old)
	}
	o := &outgoing{stream: m.Stream, request: m.ID, next: m.From, through: m.Through}
	d.ranges, d.byStream[m.Stream], d.allowed = append(d.ranges, o), o, max(m.Window, 1)
}

// Loaded accepts the result of a read. Its Next is the index at which to continue, and its Done reports whether the
// replica has no committed entries from there on.
func (s *Sender) Loaded(id uint64, result *core.Filled) {
	r := s.reads[id]
	delete(s.reads, id)
	o := r.outgoing
	if !slices.Contains(s.peers, r.to) || r.to.byStream[o.stream] != o {
		return
	}
	if kind := o.loaded(result); kind != core.OK {
		r.to.remove(o)
		s.out.send(r.to.node, &core.Filled{Stream: o.stream, ID: o.request, Kind: kind})
	}
}

// Acked processes an acknowledgment. live reports whether clients are writing to this node.
func (s *Sender) Acked(now core.Time, from core.NodeID, m *core.FillAck, live bool) {
	d := s.find(from)
	if d == nil {
		return
	}
	if o := d.byStream[m.Stream]; o != nil && o.request == m.Cancel {
		d.remove(o)
	}
	d.allowed = max(m.Window, 1)
	d.acked(now, m, live, s.share())
}

// Append queues a message from a stream's leader to a follower. If divisible is set, the
// entries of the message may be sent in several appends.
func (s *Sender) Append(now core.Time, to core.NodeID, m *core.Replicate, divisible bool) {
	d := s.activate(now, to)
	d.appends = append(d.appends, queuedAppend{m, divisible})
	d.queued[m.Stream]++
	// The entries share their memory with the leaders' tails, whose limit is twice the budget. A longer queue would keep
	// entries that the tails have dropped, so its excess goes to the connection, which has a limit of its own.
	for d.appendBytes += sizeOf(m.Entries); d.appendBytes > 2*s.budget; {
		s.out.send(to, d.nextAppend())
	}
}

// FirstPiece returns the leading entries that Append never divides. entries must not be empty.
func FirstPiece(entries []core.Entry) []core.Entry {
	n := max(fitting(entries, pieceMin), 1)
	return entries[:n:n]
}

// Queued reports whether messages of a stream are waiting to be sent to a peer. If so, the stream's later appends and
// checkpoints must also be passed to Append, so that they stay in order.
func (s *Sender) Queued(to core.NodeID, stream core.StreamID) bool {
	d := s.find(to)
	return d != nil && d.queued[stream] > 0
}

// Disconnected discards all work for a peer whose connections have ended.
func (s *Sender) Disconnected(node core.NodeID) {
	s.peers = slices.DeleteFunc(s.peers, func(d *destination) bool { return d.node == node })
}

// Poll returns the actions that are due.
func (s *Sender) Poll(now core.Time) Actions {
	// A peer that was served moves to the end of the list, so that all peers share the rate limit.
	for i := 0; i < len(s.peers); {
		d := s.peers[i]
		if d.rotate(); s.sendPiece(now, d) {
			s.peers = append(slices.Delete(s.peers, i, i+1), d)
		} else {
			i++
		}
	}
	for _, d := range s.peers {
		s.readAhead(d)
	}
	out := s.out
	s.out = Actions{}
	return out
}

// sendPiece sends one piece to a peer if possible, and reports whether it did. Appends come first: they are the last
// step of a catch-up, and a Raft group may need them to commit.
func (s *Sender) sendPiece(now core.Time, d *destination) bool {
	open := d.window.allows(now, len(d.flights), d.inFlight)
	// Pieces that the receiver holds back must not block the appends, which it does not limit.
	appends := len(d.appends) > 0 && (open || d.appendsInFlight == 0)
	if !appends && !(open && d.hasPiece() && d.inFlight < d.allowed && s.withinLimit(now)) {
		return false
	}
	if d.window.sendAt > now {
		s.out.wake(d.window.sendAt)
		return false
	}
	s.lastPiece++
	if appends {
		m := d.nextAppend()
		s.out.send(d.node, m)
		// An empty piece follows on the same connection, so its acknowledgment also covers the append.
		s.out.send(d.node, &core.Filled{Stream: m.Stream, Piece: s.lastPiece})
		d.sent(now, s.lastPiece, sizeOf(m.Entries), true)
		return true
	}
	m := d.nextPiece(s.Limit.burst(min(d.window.pieceSize(), d.allowed)))
	m.Piece = s.lastPiece
	size := sizeOf(m.Entries)
	s.Limit.charge(now, size)
	s.out.send(d.node, m)
	d.sent(now, m.Piece, size, false)
	return true
}

// readAhead reads entries for the range that is being sent, and the first entries of the ranges that follow it.
func (s *Sender) readAhead(d *destination) {
	// The first range holds up to 2*firstChunks chunks, and each of the others holds one.
	const firstChunks = 4
	for i, o := range d.front() {
		if o.reading || o.next > o.through || d.exhausted(o) {
			continue
		}
		chunk := min(s.share()/(2*firstChunks+frontRanges), pieceMax)
		r := Read{Stream: o.stream, From: o.next, BytesMax: chunk, FirstMax: chunk}
		if i == 0 {
			if r.BytesMax, r.FirstMax = firstChunks*chunk, 0; o.bytes >= r.BytesMax {
				continue
			}
		} else if o.bytes > 0 || o.oversize {
			continue
		}
		o.reading, o.firstMax = true, r.FirstMax
		s.lastRead++
		r.ID, s.reads[s.lastRead] = s.lastRead, pendingRead{d, o}
		s.out.Reads = append(s.out.Reads, r)
	}
}

// share returns how much each peer may have in flight, and also how much may be read ahead for it.
func (s *Sender) share() int {
	active := 0
	for _, d := range s.peers {
		if !d.idle() {
			active++
		}
	}
	return s.budget / 2 / max(active, 1)
}

func (s *Sender) withinLimit(now core.Time) bool {
	at := s.Limit.blockedUntil(now)
	if at != 0 {
		s.out.wake(at)
	}
	return at == 0
}

func (s *Sender) find(node core.NodeID) *destination {
	for _, d := range s.peers {
		if d.node == node {
			return d
		}
	}
	return nil
}

// activate returns the state of a peer for which there is new work.
func (s *Sender) activate(now core.Time, node core.NodeID) *destination {
	d := s.find(node)
	if d == nil {
		d = &destination{node: node, window: newWindow(), byStream: map[core.StreamID]*outgoing{},
			queued: map[core.StreamID]int{}}
		s.peers = append(s.peers, d)
	}
	if d.idle() && now-d.ackedAt > forgetAfter {
		d.window = newWindow()
	}
	return d
}
