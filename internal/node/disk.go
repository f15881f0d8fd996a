package node

import (
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/journal"
)

// store is the journal, as the node uses it. Every method may block.
type store interface {
	WriteEach(ws []core.Write) ([]journal.Refusal, error) // flushed when it returns
	WriteLazy(ws []core.Write) ([]journal.Refusal, error) // written when it returns
	WriteFill(ws []core.Write) ([]journal.Refusal, error) // flushed when it returns
	Load(l core.Load) ([]core.Entry, error)
	Bytes(s core.StreamID) int64 // at once
	Rest() error                 // the last write gets its witness

	MarkUndecodable(s core.StreamID, at core.Offset, cause error) (known bool)
}

// restAfter is how long nothing is written before the last write gets its witness.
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

// disks are the roads to the disk. Its fields belong to the loop.
type disks struct {
	helped bool // who is the loop now looks after the lazy road himself
	roads  [aside + 1]*road
	flight map[core.StreamID]flight
	ended  int                            // streams that left it since it was made
	held   map[core.StreamID][]core.Write // wait until the stream's other road is empty

	waiters diskWaiters // has its own lock
}

// flight is what a stream has on its way to disk.
type flight struct {
	road   core.Flush
	writes int
}

func newDisks(n *Node, s store) *disks {
	d := &disks{flight: map[core.StreamID]flight{}, held: map[core.StreamID][]core.Write{}}
	d.roads[core.FlushLazy] = newRoad(n, s.WriteLazy, nil)
	d.roads[core.FlushEach] = newRoad(n, s.WriteEach, s.Rest)
	d.roads[aside] = newRoad(n, s.WriteFill, nil)
	return d
}

// submit sends a turn's writes down their roads. A stream whose road changes waits
// until the old one has nothing of it left, so that its writes keep their order.
func (d *disks) submit(ws []core.Write) {
	for i := range ws {
		w := &ws[i]
		f, flying := d.flight[w.Stream]
		if held := d.held[w.Stream]; len(held) > 0 || flying && f.road != roadOf(w) {
			d.held[w.Stream] = append(held, *w)
			continue
		}
		d.launch(w, f.writes)
	}
	for _, r := range d.roads {
		r.start(d.helped && r == d.roads[core.FlushLazy])
	}
}

func (d *disks) launch(w *core.Write, before int) {
	r := roadOf(w)
	d.flight[w.Stream] = flight{r, before + 1}
	d.roads[r].batch = append(d.roads[r].batch, *w)
}

// wrote takes note of ended writes, one element for each, and sends what waited.
func (d *disks) wrote(streams []core.StreamID) {
	for _, s := range streams {
		f := d.flight[s]
		if f.writes--; f.writes > 0 {
			d.flight[s] = f
			continue
		}
		delete(d.flight, s)
		if d.ended++; len(d.flight) == 0 && d.ended > core.KeptMost {
			d.flight, d.ended = map[core.StreamID]flight{}, 0 // a map keeps what it had at most
		}
		if ws := d.held[s]; len(ws) > 0 {
			delete(d.held, s)
			d.submit(ws)
		}
	}
}

// road carries writes to disk, everything that queued during one call in the next:
// group commit without a timer. Who holds its lock writes, as with the loop.
type road struct {
	n     *Node
	write func([]core.Write) ([]journal.Refusal, error)
	rest  func() error // nil: needs none
	batch []core.Write // the loop's, until start

	sync.Mutex
	spare []core.Write // emptied, for the queue; the writer's

	mu      sync.Mutex
	queue   []core.Write
	closed  bool
	spacing spacing       // of the synced road
	spaced  bool          // run waits for the end of a gap
	wake    chan struct{} // of one
}

func newRoad(n *Node, write func([]core.Write) ([]journal.Refusal, error),
	rest func() error) *road {
	return &road{n: n, write: write, rest: rest, wake: make(chan struct{}, 1)}
}

// start hands the loop's batch over. helped: the caller writes it, if it is not much.
func (r *road) start(helped bool) {
	if len(r.batch) == 0 {
		return
	}
	size := 0
	for i := range r.batch {
		size += sizeOf(&r.batch[i])
	}
	r.n.memory.queued.Add(int64(size))
	now := r.n.now().Mono
	r.mu.Lock()
	r.queue = append(r.queue, r.batch...)
	for i := range r.batch {
		r.spacing.adds(now, &r.batch[i])
	}
	sleeps := r.spaced && r.spacing.gap(now, len(r.queue)) != 0
	r.mu.Unlock()
	if !sleeps && (!helped || !few(r.batch)) {
		r.signal()
	}
	r.batch = core.Emptied(r.batch)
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
		case wrote && waits:
			r.n.inbox.signal()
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

// carry writes all that waits, and leaves the outcome in the inbox; false: nothing did.
func (r *road) carry() bool {
	r.mu.Lock()
	all := r.queue
	if len(all) == 0 {
		r.mu.Unlock()
		return false
	}
	portion, size := portion(all)
	ws := all[:portion]
	r.queue = append(r.spare, all[len(ws):]...)
	now := r.n.now().Mono
	r.spacing.flushes(now, len(r.queue))
	r.mu.Unlock()
	var refused []journal.Refusal
	err := r.n.disk.Mark(int(r.n.mark.Load()))
	if err == nil {
		refused, err = r.write(ws)
	}
	r.n.memory.queued.Add(int64(-size))
	r.n.inbox.leave(func(b *batch) { report(b, ws, refused, err) })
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

func sizeOf(w *core.Write) (size int) {
	for i := range w.Entries {
		size += len(w.Entries[i].Data)
	}
	return size
}

// idle waits for writes, and once lets the disk rest meanwhile.
func (r *road) idle(timer *time.Timer) {
	if r.rest == nil {
		<-r.wake
		return
	}
	timer.Reset(restAfter)
	select {
	case <-r.wake:
		return
	case <-timer.C:
	}
	if err := r.rest(); err != nil {
		r.n.log.Error("failed to mark the last journal write as flushed", "err", err)
	}
	<-r.wake
}

// report tells the outcome of one call: what was refused was not touched.
func report(b *batch, ws []core.Write, refused []journal.Refusal, err error) {
	for i := range ws {
		e := shard.Event{Kind: shard.Flushed, ID: ws[i].ID}
		if err != nil {
			e.Kind, e.Err = shard.Failed, err
		}
		for _, r := range refused {
			if r.ID == ws[i].ID {
				e.Kind, e.Err = shard.Failed, r.Err
			}
		}
		b.events = append(b.events, e)
		b.wrote = append(b.wrote, ws[i].Stream)
	}
}

// loadersMax is how many loads run at once.
const loadersMax = 4

// loads reads what is no longer in memory.
type loads struct {
	n    *Node
	load func(core.Load) ([]core.Entry, error)

	mu     sync.Mutex
	queue  []core.Load
	closed bool
	wake   *sync.Cond
}

func newLoads(n *Node, s store) *loads {
	l := &loads{n: n, load: s.Load}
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
	for range min(len(ls), loadersMax) { // no more loaders than there is work for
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
		l.queue = l.queue[1:]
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
	l.n.inbox.leave(func(b *batch) { b.events = append(b.events, e) })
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
