package sim

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/shard/request"
)

// The kinds of operation that a meter times.
const (
	opPublish = "publish"
	opRead    = "read"         // of a log, up to the last acknowledged message
	opDeliver = "delivery"     // of a queue's message to any consumer, from its acknowledgement on
	opSettle  = "consumer ack" // from the consumer's acknowledgement to its commit
)

// operation is one request of a client.
type operation struct {
	kind  string
	node  core.NodeID // where the client is connected; 0 for opDeliver
	run   int         // of that node
	begun core.Time
	ended core.Time // 0 while it is pending
	err   error
}

func (o *operation) String() string {
	s := fmt.Sprintf("%s on node %d, begun at %s,", o.kind, o.node, seconds(o.begun))
	switch {
	case o.ended == 0:
		return s + " is still pending"
	case o.err != nil:
		return fmt.Sprintf("%s failed at %s: %v", s, seconds(o.ended), o.err)
	}
	return s + " took " + seconds(o.ended-o.begun)
}

func (o *operation) succeeded() bool { return o.ended != 0 && o.err == nil }

func seconds(t core.Time) string { return fmt.Sprintf("%.3fs", float64(t)/float64(core.Second)) }

// serviceMeter times the operations of one stream's clients. The nil meter records nothing.
type serviceMeter struct {
	w       *World
	ops     []*operation
	pending map[operationKey]*operation
	end     core.Offset // above the last acknowledged message
}

type operationKey struct {
	kind  string
	node  core.NodeID
	value string
}

// A metered stream has a light load, so that a seed can cover half a minute.
const (
	meteredPause = 400 * core.Millisecond // the mean time between two messages of a producer
	readPause    = 700 * core.Millisecond
)

func (m *serviceMeter) begin(kind string, n *Node, value string) {
	if m == nil {
		return
	}
	o := &operation{kind: kind, begun: m.w.now}
	if n != nil {
		o.node, o.run = n.ID, n.run
	}
	m.ops = append(m.ops, o)
	m.pending[operationKey{kind, o.node, value}] = o
}

func (m *serviceMeter) finish(kind string, node core.NodeID, value string, err error) {
	if m == nil {
		return
	}
	key := operationKey{kind, node, value}
	if o := m.pending[key]; o != nil {
		o.ended, o.err = m.w.now, err
		delete(m.pending, key)
	}
}

// published records the outcome of a message that was published on a node.
func (s *subject) published(n *Node, value string, a core.Appended, err error) {
	m := s.meter
	if m == nil {
		return
	}
	m.finish(opPublish, n.ID, value, err)
	if err != nil {
		return
	}
	m.end = max(m.end, a.Base+1)
	if s.queue && s.lent[value] == 0 {
		m.begin(opDeliver, nil, value)
	}
}

// pause returns the time until a producer's next message.
func (s *subject) pause() core.Time {
	if s.meter != nil {
		return s.w.between(core.Millisecond, 2*meteredPause)
	}
	if s.keep.Tier.Upload { // these runs have three logs
		return s.w.between(2*core.Millisecond, 80*core.Millisecond)
	}
	return s.w.between(2*core.Millisecond, 20*core.Millisecond)
}

// follow reads a log through a node. A read ends once it has returned everything that was
// acknowledged when it began.
func (s *subject) follow(n *Node) {
	run, from := n.run, core.Offset(0)
	var next func()
	var fetch func(until core.Offset)
	fetch = func(until core.Offset) {
		read := &core.Read{Parts: []core.ReadPart{{Stream: s.id, From: from, BytesMax: 1 << 20}}, BytesMax: 1 << 20}
		n.Ask(&request.Read{Args: read, Done: func(as []core.ReadAnswer) {
			a := &as[0]
			if k := len(a.Batches); k > 0 {
				h, _ := record.Parse(a.Batches[k-1])
				from = h.Next()
			}
			if s.lossy() {
				until = min(until, a.Committed)
			}
			if core.KindOf(a.Err) == core.OutOfRange && s.lossy() {
				from = 0
			}
			if a.Err == nil && from < until {
				s.w.After(50*core.Millisecond, func() {
					if n.run == run {
						fetch(until)
					}
				})
				return
			}
			s.meter.finish(opRead, n.ID, "", a.Err)
			s.w.After(s.w.between(core.Millisecond, 2*readPause), next)
		}})
	}
	next = func() {
		switch {
		case s.stop || n.run != run:
		case s.rests || n.paused || !n.Member || n.Streams[s.name] == nil:
			s.w.After(readPause, next)
		default:
			s.meter.begin(opRead, n, "")
			fetch(s.meter.end)
		}
	}
	s.w.After(s.w.between(0, readPause), next)
}

// since returns the operations of one kind on a node that began at or after a moment.
// Node 0 stands for all nodes.
func (m *serviceMeter) since(at core.Time, kind string, node core.NodeID) (ops []*operation) {
	for _, o := range m.ops {
		if o.kind == kind && o.begun >= at && (node == 0 || o.node == node) {
			ops = append(ops, o)
		}
	}
	return ops
}

// late returns the first operation of a node's current process that failed, or had taken longer
// than limit, after the deadline. With a nil node it looks at deliveries.
func (m *serviceMeter) late(n *Node, deadline core.Time, limit func(begun, ended core.Time) core.Time) *operation {
	for _, o := range m.ops {
		if n == nil && o.node != 0 || n != nil && (o.node != n.ID || o.run != n.run) {
			continue
		}
		ended := o.ended
		if ended == 0 {
			ended = m.w.now
		}
		if ended > deadline && (o.err != nil || ended-o.begun > limit(o.begun, ended)) {
			return o
		}
	}
	return nil
}

// median returns the median duration of the publishes that succeeded on a node since a moment.
func (m *serviceMeter) median(since core.Time, n *Node) core.Time {
	took := []core.Time{0}
	for _, o := range m.since(since, opPublish, n.ID) {
		if o.succeeded() {
			took = append(took, o.ended-o.begun)
		}
	}
	slices.Sort(took)
	return took[len(took)/2]
}
