package host

import (
	"trine/internal/core"
	"trine/internal/core/record"
)

// barrierKey is the key of the record that a new leader appends first: what stands before it is all there is
// to load. It is its own tombstone.
var barrierKey = []byte{0x7f, 0xff}

// load begins to read what the partition holds: first the barrier is appended, in this epoch only.
func (c *Leader) load() {
	// The runner is not reserved here, because the loading can end before Append returns.
	epoch, ok := c.currentEpoch()
	if !ok {
		return
	}
	var b record.Builder
	b.Reset(0, 0, c.cfg.Now().Wall)
	b.Add(&core.Record{Stamp: -1, Key: barrierKey})
	c.cfg.Log().Append([]core.Append{{Stream: c.stream, Origin: core.OriginClient, Ack: core.AckCommit, IfEpoch: epoch,
		Batch: b.Finish(), Here: true, WaitMax: writeWait, To: barrier{c, epoch}}})
}

// currentEpoch returns the epoch of the leadership, and reports whether the leadership continues.
func (c *Leader) currentEpoch() (core.Epoch, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.epoch, !c.ended
}

// use reserves the runner for the loading until leave is called; false: the leadership has ended. A run for the
// end waits meanwhile.
func (c *Leader) use() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ended {
		return false
	}
	c.running = true
	return true
}

func (c *Leader) leave() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running = false
	if len(c.inbox) > 0 || c.ended {
		c.wake()
	}
}

// barrier is told of the barrier's outcome.
type barrier struct {
	c     *Leader
	epoch core.Epoch
}

// Appended continues the loading, or tries again where that may help.
func (l barrier) Appended(_ uint64, a core.Appended, err error) {
	if core.KindOf(err) != core.Full {
		l.located(a.Start, a.Base, err)
		return
	}
	// The state must be readable while disks are full. The end of the log, including uncommitted records, can replace the
	// barrier, because the leader has accepted or rejected every earlier write before it rejected this one.
	find := core.Find{Stream: l.c.stream, Kind: core.FindEpochEnd, Epoch: l.epoch, IfEpoch: l.epoch, Here: true}
	l.c.cfg.Later(0, func() {
		l.c.cfg.Log().Find(find, func(end core.Found, err error) { l.located(0, end.Offset, err) })
	})
}

// located reads the records between two offsets, unless they could not be determined.
func (l barrier) located(from, to core.Offset, err error) {
	switch core.KindOf(err) {
	case core.OK:
		l.c.cfg.Later(0, func() { l.c.read(from, to) })
	case core.NotLeader, core.NoLeader, core.Fenced, core.Conflict, core.NotExist, core.Shut, core.NotWritable:
		l.c.loadLater(l.c.load) // the watch tells whether it is still this node's business
	default:
		if (core.KindOf(err) != core.Unavailable || l.c.waitedLongerThan(quietUnavailability)) && l.c.warningDue() {
			l.c.cfg.Logger.Warn("failed to load coordinator state; retrying", "coordinator", l.c.cfg.Name,
				"partition", l.c.part, "err", err)
		}
		l.c.loadLater(l.c.load)
	}
}

// quietUnavailability covers the time in which a starting node checks whether its cluster is still the primary.
const quietUnavailability = 5 * core.Second

// warnInterval is the least time between two warnings that a partition cannot be loaded.
const warnInterval = 60 * core.Second

// warningDue reports whether a failure to load should be logged, and if so suppresses the next ones.
func (c *Leader) warningDue() bool {
	now := c.cfg.Now().Mono
	c.mu.Lock()
	defer c.mu.Unlock()
	if now < c.warnAt {
		return false
	}
	c.warnAt = now + warnInterval
	return true
}

// waitedLongerThan reports whether the first attempt to load the state has failed more than d ago.
func (c *Leader) waitedLongerThan(d core.Time) bool {
	now := c.cfg.Now().Mono
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.waiting != 0 && now-c.waiting > d
}

// loadLater tries again soon. Those who have waited long are told to ask again.
func (c *Leader) loadLater(again func()) {
	now := c.cfg.Now().Mono
	c.mu.Lock()
	if c.waiting == 0 {
		c.waiting = now
	}
	ended, calls := c.ended, map[uint64]call(nil)
	if now-c.waiting > loadWait {
		calls, c.calls = c.calls, map[uint64]call{}
		c.dropAsked()
	}
	c.mu.Unlock()
	if len(calls) > 0 {
		c.cfg.Later(0, func() { c.refuse(calls, ErrLoading) })
	}
	if !ended {
		c.cfg.Later(now+retry, again)
	}
}

// dropAsked removes questions from the inbox: those who asked were refused. Lock held.
func (c *Leader) dropAsked() {
	kept := c.inbox[:0]
	for _, h := range c.inbox {
		if h.event.ID == 0 {
			kept = append(kept, h)
		}
	}
	clear(c.inbox[len(kept):])
	c.inbox = kept
}

// read loads the records from an offset on up to the barrier.
func (c *Leader) read(from, to core.Offset) {
	epoch, ok := c.currentEpoch()
	if !ok {
		return
	}
	if from >= to {
		c.begin()
		return
	}
	c.cfg.Log().Read(core.Read{Here: true, BytesMax: loadBytes, Parts: []core.ReadPart{
		{Stream: c.stream, From: from, BytesMax: loadBytes, IfEpoch: epoch}}},
		func(as []core.ReadAnswer) {
			a := as[0]
			c.cfg.Later(0, func() { c.loadFrom(a, from, to) })
		})
}

func (c *Leader) loadFrom(a core.ReadAnswer, from, to core.Offset) {
	if core.KindOf(a.Err) == core.OutOfRange && a.Start > from {
		c.read(a.Start, to)
		return
	}
	if a.Err != nil {
		c.loadLater(func() { c.read(from, to) })
		return
	}
	switch next, ok := c.loadBatches(from, to, a.Batches); {
	case ok && next > from:
		c.read(next, to)
	case ok: // nothing there yet
		c.cfg.Later(c.cfg.Now().Mono+retry, func() { c.read(from, to) })
	}
}

// loadBatches returns where to continue; false: the leadership has ended.
func (c *Leader) loadBatches(from, to core.Offset, bs [][]byte) (next core.Offset, ok bool) {
	if !c.use() {
		return 0, false
	}
	defer c.leave()
	next = from
	for _, b := range bs {
		if err := c.runner.Load(&c.coder, b, from, to); err != nil {
			c.cfg.Logger.Error("failed to read a batch of coordinator state", "coordinator", c.cfg.Name,
				"partition", c.part, "from", next, "err", err)
		}
		if h, err := record.Parse(b); err == nil {
			next = max(next, h.Next())
		}
	}
	return next, true
}

// begin lets those in who have waited.
func (c *Leader) begin() {
	if !c.use() {
		return
	}
	defer c.leave()
	c.coder.Close() // a leadership may last for months
	now := c.cfg.Now()
	c.runner.Lead(now)
	c.mu.Lock()
	c.loaded, c.waiting = true, 0
	c.mu.Unlock()
	c.carryOut(now)
}
