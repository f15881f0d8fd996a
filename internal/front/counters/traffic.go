// Package counters counts messages and bytes that clients put into streams and get out of them,
// by stream and by the clients' protocol, on one node.
//
//	front ends ──▶ In, Out ──▶ Tally ──▶ Streams, Total ──▶ console, metrics
//
// Who asks gets what went through this node since it started, and how much that was a second
// of late:
//
//	for id, s := range t.Streams() { // streams without traffic are missing
//		all := s.All()       // all protocols together
//		all.In.Messages      // a sum, never less than before
//		all.InRate.Messages  // a second, within the last five seconds
//		s[tally.Kafka].Out   // of one protocol's clients
//	}
//
// A message is counted where its client is connected, so the figures of all nodes add up. In
// counts a message once for each stream that took it: nothing that was refused, but dead letters
// in the queue where they went. Out counts it each time that a client was given it. Bytes are
// the bodies' in AMQP, else what the messages took on the wire, as compressed as they were.
package counters

import (
	"slices"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front/interop"
	"trine/internal/front/interop/registry"
)

// Protocol says whose clients put in or got out: it is the place of their protocol's idiom in spoken.All.
type Protocol uint8

// The protocols that others than their own front ends count by.
const (
	AMQP Protocol = iota
	Kafka
	RocketMQ
)

// protocolsMax is how many there may be.
const protocolsMax = 8

// Of returns a protocol by its name.
func Of(p interop.Protocol) Protocol {
	i := slices.IndexFunc(registry.All(), func(i *interop.Idiom) bool { return i.Protocol == p })
	core.Assert(i >= 0 && i < protocolsMax, "protocol %q is not among the first %d registered protocols", p, protocolsMax)
	return Protocol(i)
}

// Sum is a number of messages and of their bytes.
type Sum struct{ Messages, Bytes uint64 }

func (s Sum) plus(o Sum) Sum { return Sum{s.Messages + o.Messages, s.Bytes + o.Bytes} }

// Rate is messages and bytes a second.
type Rate struct{ Messages, Bytes float64 }

// Traffic is what went in and out since the node started, and how much a second of late.
type Traffic struct {
	In, Out         Sum
	InRate, OutRate Rate
}

func (t *Traffic) add(o *Traffic) {
	t.In, t.Out = t.In.plus(o.In), t.Out.plus(o.Out)
	t.InRate.Messages += o.InRate.Messages
	t.InRate.Bytes += o.InRate.Bytes
	t.OutRate.Messages += o.OutRate.Messages
	t.OutRate.Bytes += o.OutRate.Bytes
}

// Stream is the traffic of one stream, by protocol.
type Stream []Traffic

// All gives the traffic of all protocols together.
func (s Stream) All() (all Traffic) {
	for i := range s {
		all.add(&s[i])
	}
	return all
}

// counter counts one protocol's traffic with one stream.
type counter struct {
	in, out pair

	was, rates Traffic // at the last Sample: guarded by Tally.mu
}

type pair struct{ messages, bytes atomic.Uint64 }

func (p *pair) add(messages, bytes int) {
	p.messages.Add(uint64(messages))
	p.bytes.Add(uint64(bytes))
}

func (p *pair) read() Sum { return Sum{p.messages.Load(), p.bytes.Load()} }

func (c *counter) read() Traffic {
	return Traffic{In: c.in.read(), Out: c.out.read(), InRate: c.rates.InRate, OutRate: c.rates.OutRate}
}

// Tally is one node's. Its methods may be called from any goroutine. A nil Tally counts nothing.
type Tally struct {
	streams  index[counter]
	requests index[request]
	sizes    [protocolsMax]sizes
	held     [protocolsMax]Clock

	mu       sync.Mutex // guards all below
	gone     [protocolsMax]Traffic
	sampled  core.Time
	before   []func()
	heldWas  [protocolsMax]Times // at the last Sample, and since the one before
	heldLate [protocolsMax]Times
}

// New gives a Tally of nothing.
func New() *Tally { return &Tally{} }

// In counts messages that a client's protocol put into a stream. It is called once for a batch.
func (t *Tally) In(s core.StreamID, p Protocol, messages, bytes int) {
	if t != nil && messages > 0 {
		t.streams.of(uint64(s), p).in.add(messages, bytes)
		if p != AMQP {
			t.sizes[p].add(messages, bytes)
		}
	}
}

// Out counts messages that clients were given.
func (t *Tally) Out(s core.StreamID, p Protocol, messages, bytes int) {
	if t != nil && messages > 0 {
		t.streams.of(uint64(s), p).out.add(messages, bytes)
	}
}

// Took counts messages that a stream took, by their records: of none but what the broker itself
// moves, since it looks at each.
func (t *Tally) Took(s core.StreamID, p Protocol, rs []core.Record) {
	bytes := 0
	for i := range rs {
		r := &rs[i]
		bytes += len(r.Key) + len(r.Value)
		for j := range r.Headers {
			bytes += len(r.Headers[j].Key) + len(r.Headers[j].Value)
		}
	}
	t.In(s, p, len(rs), bytes)
}

// Before has the Tally call tell each time before it is read: a front end that counts by itself
// for a while tells what it has then.
func (t *Tally) Before(tell func()) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.before = append(t.before, tell)
}

// settle brings the counts up to date.
func (t *Tally) settle() {
	t.mu.Lock()
	before := t.before
	t.mu.Unlock()
	for _, tell := range before {
		tell()
	}
}

// Streams gives the traffic of every stream that had any.
func (t *Tally) Streams() map[core.StreamID]Stream {
	t.settle()
	t.mu.Lock()
	defer t.mu.Unlock()
	all := map[core.StreamID]Stream{}
	t.streams.each(func(e *entry[counter]) {
		s := all[core.StreamID(e.number)]
		if s == nil {
			s = make(Stream, len(registry.All()))
			all[core.StreamID(e.number)] = s
		}
		s[e.protocol] = e.v.read()
	})
	return all
}

// Total gives the traffic of all streams together, those that were removed too.
func (t *Tally) Total() Stream {
	t.settle()
	t.mu.Lock()
	defer t.mu.Unlock()
	all := Stream(slices.Clone(t.gone[:len(registry.All())]))
	t.streams.each(func(e *entry[counter]) {
		one := e.v.read()
		all[e.protocol].add(&one)
	})
	return all
}
