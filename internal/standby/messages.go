package standby

import (
	"fmt"
	"math"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// The messages between clusters. Releases may differ, so a field number never changes its meaning.

// controlRequest exchanges states, and optionally polls for changes.
type controlRequest struct {
	State   State
	Poll    *pollRequest
	Heard   int64  // the highest State.Sequence that the sender has heard from the receiver
	Problem string // why the sender, if it is not the primary, makes no progress
}

func (r *controlRequest) fields(c *wire.Coder) {
	stateField(c, 1, &r.State)
	wire.Value(c, 2, &r.Poll, (*pollRequest).fields)
	wire.Int(c, 3, &r.Heard)
	c.Text(4, &r.Problem)
}

type controlResponse struct {
	State State
	Poll  *pollResponse // nil if the sender is not the primary of the requester's term
	Heard int64         // as in controlRequest

	Version int // the sender's cluster version
}

func (r *controlResponse) fields(c *wire.Coder) {
	stateField(c, 1, &r.State)
	wire.Value(c, 2, &r.Poll, (*pollResponse).fields)
	wire.Int(c, 3, &r.Heard)
	wire.Int(c, 4, &r.Version)
}

func stateField(c *wire.Coder, n wire.Number, s *State) {
	var b []byte
	if !c.Reading() {
		b = marshal(s)
	}
	if c.Bytes(n, &b); c.Reading() {
		var err error
		if *s, err = ParseState(b); err != nil {
			c.Fail(err)
		}
	}
}

// Greeting returns a request for [Worker.Serve] that only exchanges states. Any node can send it.
func Greeting(s State) []byte { return wire.Append(nil, (&controlRequest{State: s}).fields) }

// pollRequest asks for the changes since the response that had Session and Cursor.
type pollRequest struct {
	Session  uint64
	Cursor   uint64
	CopiedAt core.Stamp  // the standby has everything that was committed before this time on the primary's clock
	Behind   []streamEnd // the streams that have not reached their last reported end
	Version  int         // the standby's cluster version
	Mark     *mark       // that the primary's history must contain
	Failed   []StreamLag // the definitions that the standby cannot write
}

func (r *pollRequest) fields(c *wire.Coder) {
	wire.Name(c, 1, &r.Session)
	wire.Uint(c, 2, &r.Cursor)
	wire.Int(c, 3, &r.CopiedAt)
	wire.List(c, 4, &r.Behind, (*streamEnd).fields)
	wire.Int(c, 5, &r.Version)
	wire.Value(c, 6, &r.Mark, (*mark).fields)
	wire.List(c, 7, &r.Failed, func(l *StreamLag, c *wire.Coder) {
		c.Text(1, &l.Name)
		c.Text(2, &l.Problem)
	})
}

type streamEnd struct {
	Stream  core.StreamID
	End     core.Offset
	Problem string
}

func (e *streamEnd) fields(c *wire.Coder) {
	wire.Uint(c, 1, &e.Stream)
	wire.Int(c, 2, &e.End)
	c.Text(3, &e.Problem)
}

// pollResponse lists the changes. If Session differs from the request's, it lists everything. If the
// primary lacks the request's Mark, only History is set.
type pollResponse struct {
	Session   uint64
	Cursor    uint64
	At        core.Stamp // when the primary began to collect the changes
	Size      clusterSize
	Streams   []sourceStream
	Removed   []core.StreamID
	Documents []core.Document // a nil Value is a deletion
	Progress  []core.Progress // Leads is false for a stream without a known leader
	Positions []byte
	Final     int64  // the attempt to switch for which nothing can change anymore
	Refusal   string // why the switch cannot complete

	Receipts *receipts // for a cluster that is joining

	History  history   // nil if the request has its last mark
	Followed *followed // in a full listing: the history of the requester that the primary had copied as a standby
}

func (r *pollResponse) fields(c *wire.Coder) {
	wire.Name(c, 1, &r.Session)
	wire.Uint(c, 2, &r.Cursor)
	wire.Int(c, 3, &r.At)
	wire.Int(c, 4, &r.Size.nodes)
	wire.Int(c, 5, &r.Size.zones)
	wire.List(c, 6, &r.Streams, (*sourceStream).fields)
	wire.Uints(c, 7, &r.Removed)
	wire.List(c, 8, &r.Documents, documentFields)
	wire.List(c, 9, &r.Progress, progressFields)
	c.Bytes(10, &r.Positions)
	wire.Int(c, 11, &r.Final)
	c.Text(12, &r.Refusal)
	wire.Value(c, 13, &r.Receipts, (*receipts).fields)
	wire.List(c, 20, (*[]mark)(&r.History), (*mark).fields)
	wire.Value(c, 21, &r.Followed, (*followed).fields)
}

// sourceStream is a stream of the primary. Its Origin is always set.
type sourceStream struct {
	ID core.StreamID
	core.Definition
}

func (s *sourceStream) fields(c *wire.Coder) {
	wire.Uint(c, 1, &s.ID)
	wire.Name(c, 2, &s.Origin)
	c.Text(3, &s.Name)
	p, k := &s.Policy, &s.Keep
	wire.Int(c, 4, &p.Copies)
	wire.Int(c, 5, &p.MinInSync)
	wire.Uint(c, 6, &p.Commit)
	wire.Uint(c, 7, &p.Election)
	wire.Uint(c, 8, &p.Flush)
	wire.Int(c, 9, &p.MinZones)
	wire.Int(c, 10, &k.MsMax)
	wire.Int(c, 11, &k.BytesMax)
	wire.Int(c, 12, &k.SegmentBytes)
	wire.Int(c, 13, &k.SegmentMs)
	c.Flag(14, &k.Compact)
	wire.Int(c, 15, &k.TombstoneMs)
	wire.Int(c, 16, &k.CompactLagMs)
	ratio := math.Float32bits(k.DirtyRatio)
	wire.Uint(c, 17, &ratio)
	k.DirtyRatio = math.Float32frombits(ratio)
	wire.Value(c, 18, &s.Queue, (*core.QueueSettings).Fields)
	wire.List(c, 19, &s.At, func(n *core.NodeID, c *wire.Coder) { wire.Int(c, 1, n) })
	c.Bytes(20, &s.Labels)
	k.Tier.Field(c, 21)
	wire.Int(c, 22, &s.RestoredAt)
}

func documentFields(d *core.Document, c *wire.Coder) {
	c.Text(1, &d.Key)
	c.Bytes(2, &d.Value)
	wire.Int(c, 3, &d.Revision)
	if c.Reading() && d.Revision != 0 && d.Value == nil {
		d.Value = []byte{} // empty, not deleted
	}
}

func progressFields(p *core.Progress, c *wire.Coder) {
	wire.Uint(c, 1, &p.Stream)
	c.Flag(2, &p.Leads)
	wire.Int(c, 3, &p.Epoch)
	wire.Int(c, 4, &p.LastEpoch)
	wire.Int(c, 5, &p.Start)
	wire.Int(c, 6, &p.Committed)
	wire.Int(c, 7, &p.Stable)
	wire.Uint(c, 8, &p.Role)
	wire.Int(c, 9, &p.RoleRevision)
	wire.Int(c, 10, &p.SourceEpoch)
	wire.Int(c, 11, &p.TakenOverAt)
	wire.Int(c, 12, &p.TakenOverEpoch)
	wire.Value(c, 13, &p.Queue, queueStateFields)
	wire.Value(c, 14, &p.Tracking, (*core.Tracking).Fields)
	if c.Reading() && !validProgress(p) {
		c.Fail(fmt.Errorf("invalid offsets for stream %d", p.Stream))
	}
}

// validProgress reports whether all offsets are within the log, and the ranges are in ascending order.
func validProgress(p *core.Progress) bool {
	if p.Start < 0 || p.Committed < 0 {
		return false
	}
	q := p.Queue
	if q == nil {
		return true
	}
	counted := func(r core.CountedRange) core.OffsetRange { return r.OffsetRange }
	return q.Known >= 0 && ascending(q.Returned, q.Known, counted) && ascending(q.GivenUp, q.Known, counted) &&
		ascending(q.Unsettled, q.Known, func(r core.OffsetRange) core.OffsetRange { return r })
}

func ascending[T any](list []T, end core.Offset, offsets func(T) core.OffsetRange) bool {
	next := core.Offset(0)
	for _, item := range list {
		r := offsets(item)
		if r.From < next || r.To < r.From || r.To >= end {
			return false
		}
		next = r.To + 1
	}
	return true
}

func queueStateFields(q *core.QueueState, c *wire.Coder) {
	wire.Int(c, 1, &q.Known)
	wire.Int(c, 2, &q.Delivered)
	wire.List(c, 3, &q.Unsettled, (*core.OffsetRange).Fields)
	wire.List(c, 4, &q.Returned, (*core.CountedRange).Fields)
	wire.List(c, 5, &q.GivenUp, (*core.CountedRange).Fields)
	wire.List(c, 6, &q.Tracked, (*core.TrackedMessage).Fields)
	wire.List(c, 7, &q.Progress, (*core.ForwardProgress).Fields)
	wire.List(c, 8, &q.TTLRules, (*core.TTLRule).Fields)
}

type fetchRequest struct {
	BytesMax int
	Parts    []fetchPart
	Mark     *mark // as in pollRequest
}

func (r *fetchRequest) fields(c *wire.Coder) {
	wire.Int(c, 1, &r.BytesMax)
	wire.List(c, 2, &r.Parts, (*fetchPart).fields)
	wire.Value(c, 3, &r.Mark, (*mark).fields)
}

type fetchPart struct {
	Name      string
	Stream    core.StreamID
	From      core.Offset
	LastEpoch core.Epoch
}

func (p *fetchPart) fields(c *wire.Coder) {
	c.Text(1, &p.Name)
	wire.Uint(c, 2, &p.Stream)
	wire.Int(c, 3, &p.From)
	wire.Int(c, 4, &p.LastEpoch)
}

// fetchResponse has one result for each part of the request.
type fetchResponse struct{ Parts []fetchResult }

func (r *fetchResponse) fields(c *wire.Coder) { wire.List(c, 1, &r.Parts, (*fetchResult).fields) }

type fetchStatus uint8

const (
	fetchSkipped  fetchStatus = iota // the response was full, or the read took too long
	fetchOK                          // Batches is empty only if the source has nothing to read at that offset
	fetchFailed                      // see Error
	fetchDiverged                    // the standby has records from End on that the source does not have
)

type fetchResult struct {
	Status  fetchStatus
	Error   string
	Epoch   core.Epoch
	Start   core.Offset
	End     core.Offset
	Batches [][]byte
}

func (r *fetchResult) fields(c *wire.Coder) {
	wire.Uint(c, 1, &r.Status)
	c.Text(2, &r.Error)
	wire.Int(c, 3, &r.Epoch)
	wire.Int(c, 4, &r.Start)
	wire.Int(c, 5, &r.End)
	wire.List(c, 6, &r.Batches, func(b *[]byte, c *wire.Coder) { c.Bytes(1, b) })
}

// progressRequest and progressResponse are exchanged between the nodes of one cluster.
type progressRequest struct {
	Process core.Incarnation // that issued Since
	core.ProgressAsk
}

func (r *progressRequest) fields(c *wire.Coder) {
	wire.Name(c, 1, &r.Process)
	wire.Uint(c, 2, &r.Since)
	wire.Int(c, 3, &r.Retain)
}

type progressResponse struct {
	Process core.Incarnation
	core.ProgressReport
}

func (r *progressResponse) fields(c *wire.Coder) {
	wire.Name(c, 1, &r.Process)
	wire.Uint(c, 2, &r.Cursor)
	wire.List(c, 3, &r.Streams, progressFields)
}
