package counters

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop"
	"trine/internal/util/background"
)

// Sum is a number of messages and their total size.
type Sum struct{ Messages, Bytes uint64 }

// Volume is a Sum that is safe for concurrent use.
type Volume struct{ messages, bytes atomic.Uint64 }

// Add counts messages.
func (v *Volume) Add(messages, bytes int) {
	v.messages.Add(uint64(messages))
	v.bytes.Add(uint64(bytes))
}

// Read returns the current counts.
func (v *Volume) Read() Sum { return Sum{v.messages.Load(), v.bytes.Load()} }

// Traffic is what clients have sent and received since the node started.
type Traffic struct{ In, Out Sum }

func (t Traffic) plus(o Traffic) Traffic {
	return Traffic{Sum{t.In.Messages + o.In.Messages, t.In.Bytes + o.In.Bytes}, Sum{t.Out.Messages + o.Out.Messages, t.Out.Bytes + o.Out.Bytes}}
}

// Meter counts the traffic of one protocol's clients. It is safe for concurrent use. A nil Meter counts nothing.
type Meter struct {
	protocol          interop.Protocol
	streams           index
	sizes             sizes
	commits, requests histogram
	failed            atomic.Uint64 // requests
	flush             atomic.Pointer[func()]

	mu            sync.Mutex // guards the fields below, and the removal of streams
	removed       Traffic    // of streams that no longer exist
	recentCommits Series[Times]
}

// In counts a batch that a stream has accepted. Its messages enter the size histogram with their average size.
func (m *Meter) In(s core.StreamID, messages, bytes int) {
	if m != nil && messages > 0 {
		m.streams.of(s).in.Add(messages, bytes)
		m.sizes.add(messages, bytes)
	}
}

// InUnsized is In for a front end that reports the size of each message with AddSizes.
func (m *Meter) InUnsized(s core.StreamID, messages, bytes int) {
	if m != nil && messages > 0 {
		m.streams.of(s).in.Add(messages, bytes)
	}
}

// InRecords is In for records that the broker itself moves into a stream.
func (m *Meter) InRecords(s core.StreamID, rs []core.Record) {
	bytes := 0
	for i := range rs {
		r := &rs[i]
		bytes += len(r.Key) + len(r.Value)
		for j := range r.Headers {
			bytes += len(r.Headers[j].Key) + len(r.Headers[j].Value)
		}
	}
	m.In(s, len(rs), bytes)
}

// Out counts messages that were delivered to clients.
func (m *Meter) Out(s core.StreamID, messages, bytes int) {
	if m != nil && messages > 0 {
		m.streams.of(s).out.Add(messages, bytes)
	}
}

// BeforeRead sets a function that is called before counts are read, for a front end that buffers them.
func (m *Meter) BeforeRead(flush func()) {
	if m != nil {
		m.flush.Store(&flush)
	}
}

func (m *Meter) update() {
	if flush := m.flush.Load(); flush != nil {
		(*flush)()
	}
}

// Total returns the traffic of all streams, including removed ones.
func (m *Meter) Total() Traffic {
	m.update()
	m.mu.Lock()
	defer m.mu.Unlock()
	all := m.removed
	m.streams.each(func(e *entry) { all = all.plus(e.read()) })
	return all
}

// prune drops the counters of streams that no longer exist. Their traffic remains in the total.
func (m *Meter) prune(streams front.Streams) {
	gone := map[core.StreamID]bool{} // filled first: a stream that has a counter was created before the listing
	m.streams.each(func(e *entry) { gone[e.stream] = true })
	for _, s := range background.All(streams.List("")) {
		delete(gone, s.ID)
	}
	if len(gone) == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.streams.mu.Lock()
	defer m.streams.mu.Unlock()
	m.streams.remake(m.streams.size(), func(e *entry) bool {
		if gone[e.stream] {
			m.removed = m.removed.plus(e.read())
		}
		return !gone[e.stream]
	})
}

// Tally holds the meters of all protocols on a node. It is safe for concurrent use.
type Tally struct {
	mu     sync.Mutex
	meters []*Meter // only appended to
}

// New returns an empty Tally.
func New() *Tally { return &Tally{} }

// For returns the meter of a protocol, and creates it on first use.
func (t *Tally) For(p interop.Protocol) *Meter {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := slices.IndexFunc(t.meters, func(m *Meter) bool { return m.protocol == p })
	if i < 0 {
		i, t.meters = len(t.meters), append(t.meters, &Meter{protocol: p})
	}
	return t.meters[i]
}

func (t *Tally) all() []*Meter {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.meters
}

// Streams returns the traffic of every stream that has had any, summed over the protocols.
func (t *Tally) Streams() map[core.StreamID]Traffic {
	all := map[core.StreamID]Traffic{}
	for _, m := range t.all() {
		m.update()
		m.streams.each(func(e *entry) { all[e.stream] = all[e.stream].plus(e.read()) })
	}
	return all
}

// Messages returns the number of messages that the clients of all protocols have sent and received.
func (t *Tally) Messages() uint64 {
	all := t.Total()
	return all.In.Messages + all.Out.Messages
}

// Total returns the traffic of all protocols.
func (t *Tally) Total() (all Traffic) {
	for _, m := range t.all() {
		all = all.plus(m.Total())
	}
	return all
}

// Follow samples the commit times, and prunes the counters of removed streams once a minute, until stop is called.
func (t *Tally) Follow(c front.Core) (stop func()) {
	return StartSampler(c.Cluster(), func(_ context.Context, now time.Time) {
		for _, m := range t.all() {
			m.mu.Lock()
			m.recentCommits.Add(now.UnixMilli(), m.Commits(), Interval)
			m.mu.Unlock()
			if now.Second() == 0 {
				m.prune(c.Streams())
			}
		}
	})
}
