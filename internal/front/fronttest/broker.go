package fronttest

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/stream"
	"trine/internal/front"
	"trine/internal/util/changelog"
)

var _ front.Broker = (*Broker)(nil)

// Broker is the seam. Its methods may be called by any goroutine, but those that
// wait, Advance, Idle and Close, not from a call back.
type Broker struct {
	mu      sync.Mutex // held while state changes, not while callbacks run
	wake    *sync.Cond
	todo    []func()   // by the loop, in order
	calls   []callback // run once mu is released
	closed  bool
	ended   chan struct{}
	ticking chan struct{}

	self      core.Peer
	now       core.Now
	began     time.Time // when the real clock was read first; zero: it is not the broker's
	first     core.Now  // the time then
	nodes     []core.NodeInfo
	version   int // of the cluster; 0: the newest
	revision  core.Revision
	reports   uint64 // of progress
	streams   map[string]*log
	byID      map[core.StreamID]*log
	docs      map[string]core.Document
	reads     []*waiting
	onStream  []streamWatch
	onDoc     []docWatch
	changes   *changelog.Log
	onVersion []func(int)
	onRejoin  []func(core.Lost)
	stale     atomic.Bool
	forwards  []forwarder
	answers   []answerer
	fail      func(verb, name string) error
	garbled   string
	reported  atomic.Int64 // undecodable batches
	diverged  map[string]string
}

type forwarder struct {
	prefix string
	route  func(core.Forward, func(error))
}

// Option changes what New makes.
type Option func(*Broker, *options)

type options struct{ real bool }

// RealTime lets the broker's clock run.
func RealTime() Option { return func(_ *Broker, o *options) { o.real = true } }

// Nodes makes a cluster of n nodes. The broker itself is node 1; that it does not
// lead a stream shows only where an ask says Here.
func Nodes(n int) Option {
	return func(b *Broker, _ *options) {
		b.nodes = nil
		for i := range n {
			p := core.Peer{Node: core.NodeID(i + 1), Disk: core.DiskID(i + 1),
				Incarnation: core.Incarnation(i + 1)}
			b.nodes = append(b.nodes, core.NodeInfo{Peer: p, Alive: true, Self: i == 0,
				Voter: true, Leads: i == 0, Addresses: map[string]string{}, Health: core.Health{Reported: true}})
		}
	}
}

// New gives a broker of one node. Its clock stands at the beginning of 2026 until
// Advance moves it.
func New(with ...Option) *Broker {
	b := &Broker{self: core.Peer{Node: 1, Disk: 1, Incarnation: 1}, revision: 1,
		streams: map[string]*log{}, byID: map[core.StreamID]*log{},
		docs: map[string]core.Document{}, changes: changelog.New(), ended: make(chan struct{}),
		ticking: make(chan struct{})}
	b.wake = sync.NewCond(&b.mu)
	b.now = core.Now{Mono: core.Second, Wall: core.Stamp(time.Date(2026, 1, 1, 0, 0, 0, 0,
		time.UTC).UnixMilli())}
	o := options{}
	Nodes(1)(b, &o)
	for _, w := range with {
		w(b, &o)
	}
	if o.real {
		b.now.Wall = core.Stamp(time.Now().UnixMilli())
		b.began, b.first = time.Now(), b.now
		go b.run() // Close waits for its end
	} else {
		close(b.ticking)
	}
	go b.loop() // Close waits for its end
	return b
}

// run moves the clock with the real one.
func (b *Broker) run() {
	defer close(b.ticking)
	tick := time.NewTicker(2 * time.Millisecond)
	defer tick.Stop()
	for range tick.C {
		ok := b.post(func() {
			b.look()
			b.tick()
		})
		if !ok {
			return
		}
	}
}

// look reads the real clock, where that is the broker's: a tick may be late on a busy machine,
// and who waits from now on would wait too short.
func (b *Broker) look() {
	if b.began.IsZero() {
		return
	}
	d := time.Since(b.began)
	b.now.Mono = b.first.Mono + core.Time(d)
	b.now.Wall = b.first.Wall + core.Stamp(d.Milliseconds())
}

// loop does what was asked, in order, and calls back.
func (b *Broker) loop() {
	defer close(b.ended)
	var order callOrder
	defer order.join()
	b.mu.Lock()
	for {
		for len(b.todo) == 0 && !b.closed {
			b.wake.Wait()
		}
		if len(b.todo) == 0 {
			b.mu.Unlock()
			return
		}
		do := b.todo[0]
		b.todo = b.todo[1:]
		do()
		calls := b.calls
		b.calls = nil
		b.mu.Unlock()
		for _, c := range calls {
			order.run(c)
		}
		b.mu.Lock()
	}
}

// post hands something to the loop; false where the broker is closed.
func (b *Broker) post(do func()) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return false
	}
	b.todo = append(b.todo, do)
	b.wake.Signal()
	return true
}

// Idle waits until all that was asked before, and all that its callbacks asked, is
// done.
func (b *Broker) Idle() {
	for quiet := 0; quiet < 2; {
		done := make(chan bool)
		if !b.post(func() {
			rest := len(b.todo)
			b.call(func() { done <- rest == 0 })
		}) {
			return
		}
		if <-done {
			quiet++
		} else {
			quiet = 0
		}
	}
}

// Advance moves a clock that stands, and waits until what follows is done.
func (b *Broker) Advance(d time.Duration) {
	b.Idle()
	b.post(func() {
		b.now.Mono += core.Time(d)
		b.now.Wall += core.Stamp(d.Milliseconds())
		b.tick()
	})
	b.Idle()
}

// Close ends the broker; what is asked afterwards is never answered.
func (b *Broker) Close() {
	b.mu.Lock()
	b.closed = true
	b.wake.Broadcast()
	b.mu.Unlock()
	<-b.ticking
	<-b.ended
}

// Now gives the broker's clock.
func (b *Broker) Now() core.Now {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.now
}

// Fail sets a judge who is asked before every verb on a stream or document: its
// error, where it gives one, is the answer. The verbs are append, flush, read, find, trim,
// ask, attach, settle, define, remove and put.
func (b *Broker) Fail(judge func(verb, name string) error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.fail = judge
}

// ApplyNow applies changes before the request that is being judged. Only the function given to Fail may call it.
func (b *Broker) ApplyNow(changes ...core.Change) {
	_, err := b.put(changes)
	core.Assert(err == nil, "failed to apply changes: %v", err)
}

// Garble has reads of a stream return batches whose records cannot be decoded. An empty name ends that.
func (b *Broker) Garble(name string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.garbled = name
}

// Truncate drops a stream's batches from an offset on, and begins a new epoch, as an unclean election does.
func (b *Broker) Truncate(name string, end core.Offset) {
	b.post(func() {
		old, l := maps.Clone(b.streams), b.streams[name]
		s := *l.stream
		b.revision++
		s.Epoch, s.Revision = s.Epoch+1, b.revision
		s.Truncations = append(slices.Clone(s.Truncations), core.Truncation{Epoch: s.Epoch, Revision: b.revision})
		kept := l.entries[:len(l.entries)-len(l.from(end))]
		l.entries, l.next, l.memory, l.sequence = slices.Clone(kept), l.start, stream.NewMemory(), 0
		for i := range kept {
			l.memory.Append(&kept[i])
			l.next = kept[i].Next()
			if h, _ := record.Parse(kept[i].Data); h.Producer < -1 { // gathered in this node's session
				l.sequence = h.Sequence + h.Count
			}
		}
		b.streams[name] = &log{stream: &s}
		b.settleStreams(old)
	})
	b.Idle()
}

// Undecodable returns how often readers have reported a batch that they could not decode.
func (b *Broker) Undecodable() int64 { return b.reported.Load() }

// Diverge has reads from a follower's copy of a stream return the batches of another stream.
func (b *Broker) Diverge(name, other string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.diverged = map[string]string{name: other}
}

func (b *Broker) judge(verb, name string) error {
	if b.fail == nil {
		return nil
	}
	return b.fail(verb, name)
}

// SetNodes says what Nodes answers, for instance with addresses.
func (b *Broker) SetNodes(nodes []core.NodeInfo) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.nodes = slices.Clone(nodes)
}

// SetVersion says which version the cluster has.
func (b *Broker) SetVersion(v int) {
	b.mu.Lock()
	b.version = v
	watchers := b.onVersion
	b.mu.Unlock()
	for _, changed := range watchers {
		changed(cluster{b}.Version())
	}
}

// OnVersion reports the version now and after each SetVersion.
func (b *Broker) OnVersion(changed func(version int)) {
	b.post(func() {
		b.onVersion = append(b.onVersion, changed)
		b.call(func() { changed(cluster{b}.Version()) })
	})
}

// tick does what time alone does.
func (b *Broker) tick() {
	for _, name := range b.names("") {
		if l := b.streams[name]; l != nil && l.queue != nil {
			b.turn(l)
		}
	}
	b.answerReads()
}

// Streams, Log, Queue and Cluster give the parts of the seam.
func (b *Broker) Streams() front.Streams { return streams{b} }

// Log is the part for streams by offset.
func (b *Broker) Log() front.Log { return logs{b} }

// Queue is the part for lends.
func (b *Broker) Queue() front.Queue { return queues{b} }

// Cluster is the part for documents.
func (b *Broker) Cluster() front.Cluster { return cluster{b} }

// Self is node 1.
func (b *Broker) Self() core.Peer { return b.self }

// OnForward names who routes what queues below prefix give up.
func (b *Broker) OnForward(prefix string, route func(core.Forward, func(error))) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.forwards = append(b.forwards, forwarder{prefix, route})
}

func failed(op, name string, kind core.Kind, detail string) error {
	return &core.Error{Op: op, Name: name, Kind: kind, Detail: detail}
}
