package node

import (
	"cmp"
	"context"
	"fmt"
	"runtime/trace"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/journal"
)

// store is the journal, as the node uses it. Every method may block.
type store interface {
	WriteEach(ws []core.Write) ([]journal.Refusal, error) // flushed when it returns
	WriteLazy(ws []core.Write) ([]journal.Refusal, error) // written when it returns
	WriteFill(ws []core.Write) ([]journal.Refusal, error) // written when it returns, and flushed if Sync is set
	Load(l core.Load) ([]core.Entry, error)
	Bytes(s core.StreamID) int64 // at once
	RecordFlush() error          // records the last flush in the log

	MarkUndecodable(s core.StreamID, at core.Offset, cause error) (known bool)
}

// restAfter is how long nothing is written before records the last flush in the log.
const restAfter = 10 * time.Millisecond

// aside is the road of what is copied from other nodes, beside the two of core.Flush:
// nobody's entries wait behind it.
const aside = core.FlushEach + 1

func roadOf(w *core.Write) core.Flush {
	if w.Aside {
		return aside
	}
	return w.Road
}

// disks are the roads to the disk: one for the unsynced writes of each data shard, and three that all
// shards share.
type disks struct {
	roads    []*road // the unsynced ones, then that of core.FlushEach, then aside, then that for large entries
	unsynced []*road
	awaited  []*road                // all that clients can wait for, including those for slow writes
	isLarge  func(*core.Write) bool // nil if there is no road for large entries
	waiters  diskWaiters
}

func newDisks(n *Node, s store) *disks {
	d := &disks{}
	for i := range n.cfg.EventLoops {
		write := s.WriteLazy
		j, isJournal := s.(*journal.Journal)
		if isJournal && i > 0 {
			write = j.NewLazyWriter().Write
		}
		r := newRoad(n, fmt.Sprintf("unsynced writer#%d", i+1), write, nil)
		if isJournal {
			r.slow = newSlowWrites(newRoad(n, fmt.Sprintf("slow writer#%d", i+1), j.NewLazyWriter().WriteSlow, nil), j.SlowStreams)
			d.awaited = append(d.awaited, r.slow.writer)
		}
		d.unsynced = append(d.unsynced, r)
	}
	d.roads = append(slices.Clone(d.unsynced),
		newRoad(n, "synced writer#0", s.WriteEach, s.RecordFlush), newRoad(n, "catch-up writer#0", s.WriteFill, nil))
	if j, ok := s.(*journal.Journal); ok {
		d.roads, d.isLarge = append(d.roads, newRoad(n, "large writer#0", j.NewLargeWriter().Write, s.RecordFlush)), j.IsLarge
	}
	d.awaited = slices.Concat(d.awaited, d.roads[:len(d.unsynced)+1], d.roads[len(d.unsynced)+2:])
	return d
}

// indexOf returns the index in roads for a write of the given shard.
func (d *disks) indexOf(w *core.Write, shard int) int {
	if d.isLarge != nil && d.isLarge(w) {
		return len(d.unsynced) + 2
	}
	switch roadOf(w) {
	case core.FlushLazy:
		return max(shard, 1) - 1
	case core.FlushEach:
		return len(d.unsynced)
	}
	return len(d.unsynced) + 1
}

// wakeWriters wakes the goroutine of each road whose writes may have been left to the helpers.
func (d *disks) wakeWriters() {
	if r := d.synced(); r.takeOffer() {
		r.signal()
	}
	for _, r := range d.unsynced {
		if r.ready.Load() {
			r.signal()
		}
	}
}

// road carries writes to disk, everything that queued during one call in the next:
// group commit without a timer. Who holds its lock writes, as with the loop.
type road struct {
	n      *Node
	write  func([]core.Write) ([]journal.Refusal, error)
	rest   func() error // nil: needs none
	region string       // names it in execution traces

	completed func([]core.Write) // if not nil, receives the writes whose outcome was queued

	sync.Mutex
	spare []core.Write // emptied, for the queue; the writer's
	slow  *slowWrites  // nil if the road performs all its writes itself

	mu      sync.Mutex
	queue   []core.Write
	ages    writeAges   // of the queue, and of the writes in progress
	ready   atomic.Bool // queue is not empty; read without mu
	offered atomic.Bool // a flush was left to the helpers, without a signal; read without mu
	closed  bool
	streak  flushStreak   // of the synced road
	spacing spacing       // of the synced road
	spaced  bool          // run waits for the end of a gap
	wake    chan struct{} // of one
}

func newRoad(n *Node, region string, write func([]core.Write) ([]journal.Refusal, error),
	rest func() error) *road {
	return &road{n: n, region: region, write: write, rest: rest, wake: make(chan struct{}, 1)}
}

// start queues writes. If helped is set, it leaves small ones to the caller, unless a flush rules that out (inlineflush.go).
func (r *road) start(ws []core.Write, helped bool) {
	size := 0
	for i := range ws {
		size += sizeOf(&ws[i])
	}
	r.n.memory.queued.Add(int64(size))
	now := r.n.mono()
	r.mu.Lock()
	r.queue = append(r.queue, ws...)
	r.ages.add(now, len(ws))
	r.ready.Store(true)
	for i := range ws {
		r.spacing.adds(now, &ws[i])
	}
	sleeps := r.spaced && r.spacing.gap(now, len(r.queue)) != 0
	if helped = helped && few(ws); helped && r.rest != nil {
		if helped = r.streak.allowsInline() && r.spacing.urgent > 0; helped {
			r.offered.Store(true)
		}
	}
	r.mu.Unlock()
	if !sleeps && !helped {
		r.signal()
	}
}

func (r *road) signal() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// state says whether writes wait, and whether none will come any more.
func (r *road) state() (waits, closed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.queue) > 0, r.closed
}

// close lets run end once everything queued was carried out.
func (r *road) close() {
	r.mu.Lock()
	r.closed = true
	r.mu.Unlock()
	r.signal()
}

// run is a road's goroutine; Node.Close waits for its end.
func (r *road) run() {
	defer r.n.diskWait.Done()
	if r.slow != nil {
		r.n.diskWait.Add(1)
		go r.slow.writer.run()
		defer r.closeSlow()
	}
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		if r.rest != nil {
			r.space(timer)
		}
		r.Lock()
		wrote := r.carry()
		r.Unlock()
		switch waits, closed := r.state(); {
		case wrote && waits && !r.inGap():
			r.n.loops.wake(nil)
		case wrote:
			r.n.help(helper{writes: true})
		case waits: // somebody left it to us
		case closed:
			return
		default:
			r.idle(timer)
		}
	}
}

// closeSlow lets the writer of the slow writes end once it has performed them.
func (r *road) closeSlow() {
	r.Lock()
	defer r.Unlock()
	r.slow.writer.close()
	r.slow = nil
}

// carry writes all that waits, and leaves the outcome in the inbox; false: nothing did.
func (r *road) carry() bool {
	r.mu.Lock()
	all := r.queue
	if len(all) == 0 {
		r.mu.Unlock()
		return false
	}
	defer trace.StartRegion(context.Background(), r.region).End()
	count, size := portion(all)
	if count < len(all) {
		metadataFirst(all)
		count, size = portion(all)
	}
	ws := all[:count]
	r.queue = append(r.spare, all[len(ws):]...)
	r.ready.Store(len(r.queue) > 0)
	now := r.n.mono()
	r.spacing.flushes(now, len(r.queue))
	r.mu.Unlock()
	if r.slow != nil {
		var slow []core.Write
		ws, slow = r.slow.split(ws)
		if len(slow) > 0 {
			r.slow.writer.start(slow, false)
		}
	}
	var refused []journal.Refusal
	done := r.n.done.Load()
	err := r.n.disk.Mark(int(r.n.mark.Load()))
	if err == nil {
		refused, err = r.write(ws)
	}
	r.mu.Lock()
	r.ages.complete(count)
	if r.rest != nil {
		r.streak.record(r.n.mono()-now, r.n.done.Load()-done, r.spacing.urgent)
	}
	r.mu.Unlock()
	r.n.memory.queued.Add(int64(-size))
	r.n.loops.queueAll(len(ws), func(i int) shard.Event { return outcome(&ws[i], refused, err) },
		func(i int, b *batch) { b.wrote = append(b.wrote, ws[i].Stream) })
	if r.completed != nil {
		r.completed(ws)
	}
	r.spare = core.Emptied(all)
	return true
}

// carryBytesMax is how much one call to the disk brings: it has a copy of all that it writes.
const carryBytesMax = 16 << 20

// portion says how many writes go with one call, one at least, and their bytes.
func portion(ws []core.Write) (n, size int) {
	for i := range ws {
		more := sizeOf(&ws[i])
		if i > 0 && size+more > carryBytesMax {
			return i, size
		}
		size += more
	}
	return len(ws), size
}

// metadataFirst moves the writes of the cluster metadata to the front. The writes of each stream keep their order.
func metadataFirst(ws []core.Write) {
	var metadata []core.Write
	end := len(ws)
	for _, w := range slices.Backward(ws) {
		if w.Stream == core.CatalogStream {
			metadata = append(metadata, w)
		} else {
			end--
			ws[end] = w
		}
	}
	slices.Reverse(metadata)
	copy(ws, metadata)
}

func sizeOf(w *core.Write) (size int) {
	for i := range w.Entries {
		size += len(w.Entries[i].Data)
	}
	if cp := cmp.Or(w.Checkpoint, w.Install); cp != nil {
		size += len(cp.Memory) + len(cp.Machine)
	}
	return size
}

// idle waits for writes, and once lets the disk rest meanwhile.
func (r *road) idle(timer *time.Timer) {
	if r.rest == nil {
		<-r.wake
		return
	}
	for wait := restAfter; wait > 0; wait = time.Duration(r.untilRest()) {
		timer.Reset(wait)
		select {
		case <-r.wake:
			return
		case <-timer.C:
		}
	}
	if err := r.rest(); err != nil {
		r.n.log.Error("failed to mark the last journal write as flushed", "err", err)
	}
	<-r.wake
}

// outcome returns the event for one write of a call that returned refused and err.
func outcome(w *core.Write, refused []journal.Refusal, err error) shard.Event {
	e := shard.Event{Kind: shard.Flushed, ID: w.ID, Err: err, Metadata: w.Stream == core.CatalogStream}
	if i := slices.IndexFunc(refused, func(r journal.Refusal) bool { return r.ID == w.ID }); i >= 0 {
		e.Err = refused[i].Err
	}
	if e.Err != nil {
		e.Kind = shard.Failed
	}
	return e
}

// loadersMin is how many loads run at once on a node with few event loops.
const loadersMin = 4

// loads reads what is no longer in memory.
type loads struct {
	n       *Node
	load    func(core.Load) ([]core.Entry, error)
	loaders int

	mu     sync.Mutex
	queue  []core.Load
	closed bool
	wake   *sync.Cond
}

func newLoads(n *Node, s store) *loads {
	l := &loads{n: n, load: s.Load, loaders: max(loadersMin, 2*n.cfg.EventLoops)}
	l.wake = sync.NewCond(&l.mu)
	return l
}

func (l *loads) submit(ls []core.Load) {
	if len(ls) == 0 {
		return
	}
	l.mu.Lock()
	l.queue = append(l.queue, ls...)
	l.mu.Unlock()
	for range min(len(ls), l.loaders) { // no more loaders than there is work for
		l.wake.Signal()
	}
}

// close drops what has not begun.
func (l *loads) close() {
	l.mu.Lock()
	l.closed = true
	l.mu.Unlock()
	l.wake.Broadcast()
}

// run is one loader; Node.Close waits for its end.
func (l *loads) run() {
	defer l.n.diskWait.Done()
	for {
		l.mu.Lock()
		for len(l.queue) == 0 && !l.closed {
			l.wake.Wait()
		}
		if l.closed {
			l.mu.Unlock()
			return
		}
		q := l.queue[0]
		l.queue[0], l.queue = core.Load{}, l.queue[1:] // Compute can refer to a large result
		l.mu.Unlock()
		l.carry(q)
		l.n.help(helper{writes: true, reads: true})
	}
}

// carry reads, and leaves the outcome in the inbox.
func (l *loads) carry(q core.Load) {
	found, err := l.load(q)
	e := shard.Event{Kind: shard.Loaded, ID: q.ID, Found: found}
	if err != nil {
		e = shard.Event{Kind: shard.Failed, ID: q.ID, Err: err}
	}
	l.n.loops.queue(e)
}

// help has the caller read what he, as the loop, was asked to read. Close waits for him too.
func (l *loads) help(q core.Load) {
	l.mu.Lock()
	closed := l.closed
	if !closed {
		l.n.diskWait.Add(1) // the loaders are still there
	}
	l.mu.Unlock()
	if !closed {
		l.carry(q)
		l.n.diskWait.Done()
	}
}
