package pop

import (
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/groupconfig"
	"trine/internal/protocol/rocketmq/pop/ledger"

	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/util/memory"
)

// Options are the components that a Service uses, and its limits. The interfaces let tests delay each result.
type Options struct {
	Node interface { // *env.Node
		After(d core.Time, do func(core.Now))
		CountDelivered(group string, q *topology.Queue, messages, bytes int)
	}
	Groups interface { // *groupconfig.Store
		Of(group string) *groupconfig.Group
		ReadRefusal(group, topic string) string
	}
	Available interface { // *availability.Tracker
		Readable(t *topology.Topic, broker string) bool
		SlaveServes(s *core.Stream) bool
	}
	Offsets interface { // *offsets.Store
		Sync(done func(error))
		Resolve(group string, q *topology.Queue, done func(at core.Offset, known bool, err error))
		Generation(group string, q *topology.Queue) uint64
		CommitPopped(group string, q *topology.Queue, at core.Offset, generation uint64)
	}
	Store interface { // *store.Store
		Boundary(q *topology.Queue, kind core.FindKind, done func(core.Offset, error))
		Stored(b *record.Header, r *core.Record, scratch []byte, q *topology.Queue, at core.Offset, store wire.Host) (wire.Message, []byte)
		DeadLetter(group string, q *topology.Queue, m *wire.Message, timeout core.Time, done func(error))
	}
	ClientIDs func(group string) []string // a group's members, sorted

	Bytes   int // of an answer's messages, about
	Account *memory.Account
	Log     *slog.Logger
}

// DeadLetterTimeout ends the move of a dead letter before the message becomes visible again.
const DeadLetterTimeout = core.Time(DeadLetterMs) * core.Millisecond / 2

// Name is the ledger's stream.
const Name = topology.Prefix + "pop"

// Service serves one node's consumers. Safe for any goroutine.
type Service struct {
	core  front.Core
	view  *topology.View
	clerk *ledgerCopy
	o     Options

	mu       sync.Mutex
	counters map[ledger.Key]*counter
	pops     map[*remoting.Conn]*asker // until they end
	reads    map[*pendingRead]bool
	waiting  int       // pops
	saved    core.Time // when positions were last committed

	queueChanges atomic.Uint64 // of the view, when endOutdated last ran
}

// counter is where a group takes from a queue on this node: one at a time.
type counter struct {
	ledger.Key
	log      string                         // the name of its stream
	q        atomic.Pointer[topology.Queue] // its latest requests'
	busy     bool
	more     bool        // there may be something for who stands in line
	line     []*pop      // who found nothing, in order
	watched  bool        // a read waits for the next message
	seen     core.Offset // from where on it waits
	due      core.Stamp  // when a message comes back next; 0: none does
	stale    bool        // due is to be looked up anew
	begin    core.Offset // where a group begins that the ledger does not know, -1: not known yet
	epoch    core.Epoch  // the first of the history that begin and passed belong to
	passed   core.Offset // below it is nothing for the filter that passed it
	passer   string
	passedAt core.Offset // while the ledger's next is this
	dirty    bool        // its position is to be committed
	placed   core.Offset
	used     core.Time

	generation uint64 // of the group's offset; this node's ledger includes the reset that began it

	recording    bool // begin is being written to the ledger
	unresponsive bool // a read was overdue, and none has succeeded since
}

// idle reports whether no request uses the counter or waits for it. The caller holds Service.mu.
func (d *counter) idle() bool { return len(d.line) == 0 && !d.busy }

// New begins to follow the ledger.
func New(c front.Core, view *topology.View, o Options) *Service {
	s := &Service{core: c, view: view, o: o, counters: map[ledger.Key]*counter{},
		pops: map[*remoting.Conn]*asker{}, reads: map[*pendingRead]bool{}}
	s.clerk = newLedgerCopy(c, ledgerOptions{Name: Name, Streams: "", After: o.Node.After,
		Changed: s.changed, Log: o.Log})
	return s
}

// counter gives a group's at a queue whose stream is known.
func (s *Service) counter(group string, q *topology.Queue) *counter {
	stream := q.Stream.Load()
	k := ledger.Key{Group: group, Stream: stream.ID}
	s.mu.Lock()
	defer s.mu.Unlock()
	d := s.counters[k]
	if d == nil {
		d = &counter{Key: k, log: stream.Name, begin: -1, placed: -1}
		s.counters[k] = d
	}
	d.q.Store(q)
	return d
}

// changed is told that entries of the ledger were about some counters.
func (s *Service) changed(ks []ledger.Key) {
	var wake []*counter
	s.mu.Lock()
	for _, k := range ks {
		if d := s.counters[k]; d != nil {
			d.dirty = true
			d.forgetStart()
			if len(d.line) > 0 {
				d.stale = true
				if slices.ContainsFunc(d.line, func(p *pop) bool { return p.order }) {
					wake = append(wake, d)
				}
			}
		}
	}
	s.mu.Unlock()
	for _, d := range wake {
		s.wake(d)
	}
}

// wake lets the first in line try who is not trying already.
func (s *Service) wake(d *counter) {
	s.mu.Lock()
	d.more = true
	var first *pop
	if !d.busy {
		for _, p := range d.line {
			if p.reserve() { // under the lock, so that the request cannot time out and take the wakeup with it
				first = p
				break
			}
		}
	}
	s.mu.Unlock()
	if first != nil {
		s.search(first)
	}
}

const (
	saveEvery   = 5 * core.Second
	counterIdle = 600 * core.Second
)

// Tick wakes who waits for what comes back, and commits positions. Call it at least
// every 100 ms.
func (s *Service) Tick(now core.Now) {
	s.endOverdueReads(now.Mono)
	s.endOutdated()
	var due, stale, save, inspect []*counter
	s.mu.Lock()
	saves := now.Mono-s.saved >= saveEvery
	if saves {
		s.saved = now.Mono
	}
	for k, d := range s.counters {
		switch {
		case len(d.line) == 0:
		case d.stale:
			d.stale = false
			stale = append(stale, d)
		case d.due != 0 && d.due <= now.Wall:
			due = append(due, d)
		}
		if !d.idle() || d.used == 0 {
			d.used = now.Mono
		}
		if saves {
			inspect = append(inspect, d)
		}
		if saves && d.dirty {
			d.dirty = false
			save = append(save, d)
		} else if saves && now.Mono-d.used > counterIdle && !d.watched {
			delete(s.counters, k)
		}
	}
	s.mu.Unlock()
	s.clerk.With(func(l *ledger.Ledger) {
		for _, d := range stale {
			hs, soonest := l.Held(d.Key, now.Wall, true, 1)
			if len(hs) > 0 {
				due = append(due, d)
			}
			s.mu.Lock()
			d.due = soonest
			s.mu.Unlock()
		}
	})
	for _, d := range due { // in any order: each has its own line
		s.wake(d)
	}
	for _, d := range save {
		s.save(d)
	}
	for _, d := range inspect {
		s.restartFuture(d)
	}
	s.forgetDeleted(inspect)
}

// deleted reports whether a counter's queue no longer exists.
func (s *Service) deleted(d *counter) bool {
	stream := s.core.Streams().Lookup(d.log)
	return stream == nil || stream.ID != d.Stream
}

// forgetDeleted removes the counters of deleted queues, and their deliveries from the ledger. The ledger's next
// snapshot removes any that this misses.
func (s *Service) forgetDeleted(counters []*counter) {
	var entries [][]byte
	for _, d := range counters {
		if !s.deleted(d) {
			continue
		}
		s.mu.Lock()
		if d.idle() {
			delete(s.counters, d.Key)
		}
		s.mu.Unlock()
		s.clerk.With(func(l *ledger.Ledger) {
			if l.Next(d.Key) >= 0 {
				entries = append(entries, ledger.Forget(d.Key))
			}
		})
	}
	if len(entries) > 0 {
		s.clerk.Write(entries, nil)
	}
}

// restartFuture limits how long messages stay invisible after a clock was set back.
func (s *Service) restartFuture(d *counter) {
	var entries [][]byte
	s.clerk.With(func(l *ledger.Ledger) {
		// The time is read after the ledger, so that a delayed Tick does not mistake new holds for future ones.
		if now := s.core.Cluster().Now(); now.Doubt() != core.ClockUnknown {
			entries = l.RestartFuture(d.Key, now.Wall)
		}
	})
	if len(entries) > 0 {
		s.clerk.Write(entries, func(error) {}) // a later Tick retries
	}
}

// save commits below where all is settled, for who looks at offsets or goes on by them.
func (s *Service) save(d *counter) {
	generation := s.o.Offsets.Generation(d.Group, d.q.Load())
	s.mu.Lock()
	reset := d.generation != generation
	s.mu.Unlock()
	if !reset {
		s.saveIn(d, generation)
		return
	}
	s.clerk.whenCurrent(func(err error) { // an older position would undo the reset
		s.mu.Lock()
		if err != nil {
			d.dirty = true
		} else {
			d.generation, d.placed = generation, -1
		}
		s.mu.Unlock()
		if err == nil {
			s.saveIn(d, generation)
		}
	})
}

// saveIn is save for a generation whose reset this node's ledger includes.
func (s *Service) saveIn(d *counter, generation uint64) {
	low, epoch := core.Offset(-1), core.Epoch(0)
	s.clerk.With(func(l *ledger.Ledger) { low, epoch = l.Low(d.Key), l.Epoch(d.Key) })
	if low < 0 || s.deleted(d) || d.q.Load().Stream.Load().TruncatedSince(epoch) {
		return
	}
	s.mu.Lock()
	same := d.placed == low
	d.placed = low
	q := d.q.Load()
	s.mu.Unlock()
	if !same {
		s.o.Offsets.CommitPopped(d.Group, q, low, generation)
	}
}

// Closed is told that a connection has ended, its lock held.
func (s *Service) Closed(c *remoting.Conn) {
	s.mu.Lock()
	var left []*pop
	if a := s.pops[c]; a != nil {
		left = slices.Collect(maps.Keys(a.pops))
	}
	delete(s.pops, c)
	s.mu.Unlock()
	for _, p := range left {
		s.o.Node.After(0, func(core.Now) {
			s.leave(p, false)
			s.mu.Lock()
			away := p.away
			p.away = false
			s.mu.Unlock()
			if away {
				s.finish(p) // for the others in line
			}
		})
	}
}

// Forget ends all that a group has taken.
func (s *Service) Forget(group string, done func(err error)) {
	s.mu.Lock()
	maps.DeleteFunc(s.counters, func(k ledger.Key, d *counter) bool { return k.Group == group && d.idle() })
	s.mu.Unlock()
	s.clerk.Write([][]byte{ledger.Forget(ledger.Key{Group: group})}, done)
}

// Seek makes a group continue at the given offsets, and calls done when the ledger has them.
func (s *Service) Seek(group string, to map[*topology.Queue]core.Offset, done func(error)) {
	var entries [][]byte
	for q, offset := range to {
		if e, known := s.seekEntry(group, q, offset); known {
			e.From = ledger.Anywhere
			entries = append(entries, e.Encode())
		}
	}
	if len(entries) == 0 {
		done(nil)
		return
	}
	s.clerk.write(entries, false, done)
}

// Went is told that a group has consumed a queue by offsets. What it takes from now on
// lies behind.
func (s *Service) Went(group string, q *topology.Queue, to core.Offset) {
	if e, known := s.seekEntry(group, q, to); known && to > e.From {
		s.clerk.Write([][]byte{e.Encode()}, nil)
	}
}

// seekEntry returns the entry that moves a group from its current position. It reports false if the group has none.
func (s *Service) seekEntry(group string, q *topology.Queue, to core.Offset) (e ledger.Seek, known bool) {
	st := q.Stream.Load()
	if st == nil {
		return e, false
	}
	e = ledger.Seek{Key: ledger.Key{Group: group, Stream: st.ID}, From: -1, Next: to, Epoch: st.History().Epoch}
	s.clerk.With(func(l *ledger.Ledger) { e.From = l.Next(e.Key) })
	return e, e.From >= 0
}
