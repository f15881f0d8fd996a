package host

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/statemachine"
	"trine/internal/util/panics"
)

// Leader is one partition while this node leads it. What happens waits in the inbox; one run at a time takes
// it, asked for through Config.Later.
type Leader struct {
	cfg    *Config
	part   int32
	stream core.StreamID
	role   core.Revision // the stream's RoleRevision

	mu      sync.Mutex // guards what follows
	epoch   core.Epoch
	round   uint64 // counts the loadings: what belongs to an earlier one is forgotten
	inbox   []happening
	calls   map[uint64]call // by the question's id
	lastID  uint64
	unsent  []*outgoing // in the order of their tokens
	sent    int         // and without an outcome yet
	failed  bool        // one of them must be sent again: it goes before others
	token   uint64
	running bool // somebody uses what is below
	loaded  bool
	ended   bool
	asleep  bool // suspended: nobody leads
	wakeAt  core.Time
	waiting core.Time // since when it cannot load
	warnAt  core.Time // when a failure to load may be logged again
	proof   proof

	// Only a run, or the loading before it, uses these (running).
	runner *statemachine.Runner
	coder  record.Coder
	over   bool
}

type call struct {
	question any
	answer   func(any)
}

// happening is one thing for the runner: an event, the outcome of a batch, or an answer.
type happening struct {
	event  statemachine.Event
	batch  *statemachine.Batch
	base   core.Offset
	err    error
	token  uint64 // of a question that was answered
	answer any
	tick   bool
}

// outgoing is a batch on its way to the stream.
type outgoing struct {
	c     *Leader
	round uint64
	token uint64
	batch *statemachine.Batch
	until core.Time // how long it is tried
	after uint64    // the last question that came before it
}

func newLeader(cfg *Config, part int32, s *core.Stream) *Leader {
	return &Leader{cfg: cfg, part: part, stream: s.ID, role: s.RoleRevision, epoch: s.Epoch, calls: map[uint64]call{},
		runner: statemachine.NewRunner(cfg.Machine(part))}
}

// Partition returns which partition it is.
func (c *Leader) Partition() int32 { return c.part }

// Ask puts a question about a key to the machine. answer is called once, under no lock of this.
func (c *Leader) Ask(e statemachine.Event, answer func(any)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastID++
	e.ID = c.lastID
	c.calls[e.ID] = call{e.What, answer}
	c.post(happening{event: e})
}

// Tell posts an event that nobody waits for.
func (c *Leader) Tell(e statemachine.Event) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.post(happening{event: e})
}

// post asks for a run. Lock held.
func (c *Leader) post(h happening) {
	c.inbox = append(c.inbox, h)
	c.wake()
}

func (c *Leader) wake() {
	if !c.running && (c.loaded || c.ended) {
		c.running = true
		if c.cfg.Work == nil || !c.cfg.Work.Later(c.runBriefly) {
			c.cfg.Later(0, c.run)
		}
	}
}

func (c *Leader) end() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ended = true
	c.wake()
}

// run takes what waits in the inbox until nothing does.
func (c *Leader) run() { c.work(false) }

// runBriefly is run for a goroutine that has other work to do. It leaves to another one what may take long.
func (c *Leader) runBriefly() { c.work(true) }

// briefMax is how many things a brief run takes from the inbox.
const briefMax = 16

func (h happening) takesLong() bool { return h.tick || h.event.Early }

func (c *Leader) work(brief bool) {
	for taken := 0; ; {
		c.mu.Lock()
		all, ended := c.inbox, c.ended
		if len(all) == 0 && (!ended || c.over) || !c.loaded && !ended {
			c.running = false
			c.mu.Unlock()
			return
		}
		if taken += len(all); brief && (taken > briefMax || ended || slices.ContainsFunc(all, happening.takesLong)) {
			c.mu.Unlock()
			c.cfg.Later(0, c.run)
			return
		}
		c.inbox = nil
		c.mu.Unlock()
		if ended {
			c.finish()
			continue
		}
		now := c.cfg.Now()
		for i := range all {
			if err := c.take(now, &all[i]); err != nil {
				c.again(all[i+1:], err)
				return
			}
		}
		c.carryOut(now)
	}
}

// take passes one happening to the runner. After an error, the machine's state may differ from its records.
func (c *Leader) take(now core.Now, h *happening) (err error) {
	defer panics.Recover(func() { err = errPanicked }, "protocol", "coordinator")
	switch {
	case h.tick:
		c.runner.Tick(now)
	case h.batch != nil && core.KindOf(h.err) == core.Unknown:
		return errWriteUnknown
	case h.batch != nil:
		c.runner.Appended(now, h.batch, h.base, h.err)
	case h.token != 0:
		c.runner.Answered(now, h.token, h.answer)
	default:
		c.runner.Take(now, h.event)
	}
	return nil
}

// finish refuses all that wait, and all that comes after.
func (c *Leader) finish() {
	if !c.over {
		c.over = true
		c.coder.Close()
		c.runner.Machine().Resign()
		c.runner = nil // timers and callers may still refer to c
	}
	c.refuseAll(ErrElsewhere)
}

// again begins the leadership anew: what was under way may be in the stream or not, which only loading it tells.
// Questions that had not been looked at wait for that.
func (c *Leader) again(rest []happening, why error) {
	loadAt := core.Time(0)
	if why == errPanicked {
		c.cfg.Logger.Warn("reloading coordinator state after a panic", "coordinator", c.cfg.Name, "partition", c.part)
		loadAt = c.cfg.Now().Mono + panicPause
	} else {
		c.cfg.Logger.Warn("write outcome unknown; reloading coordinator state", "coordinator", c.cfg.Name, "partition", c.part)
		c.answer(c.runner.Turn())
	}
	c.runner.Machine().Resign()
	c.mu.Lock()
	var kept []happening
	unseen := map[uint64]bool{}
	for _, h := range append(rest, c.inbox...) {
		if h.batch == nil && h.token == 0 && !h.tick {
			kept = append(kept, h)
			unseen[h.event.ID] = true
		}
	}
	c.inbox, c.loaded, c.unsent, c.sent, c.failed, c.wakeAt = kept, false, nil, 0, false, 0
	c.round++
	lost := map[uint64]call{}
	for id, call := range c.calls {
		if !unseen[id] {
			lost[id] = call
			delete(c.calls, id)
		}
	}
	c.mu.Unlock()
	c.refuse(lost, why)
	c.runner = statemachine.NewRunner(c.cfg.Machine(c.part))
	c.leave()
	c.cfg.Later(loadAt, c.load)
}

// refuseAll refuses every question that has no answer.
func (c *Leader) refuseAll(why error) {
	c.mu.Lock()
	calls := c.calls
	c.calls = map[uint64]call{}
	c.mu.Unlock()
	c.refuse(calls, why)
}

func (c *Leader) refuse(calls map[uint64]call, why error) {
	for _, id := range slices.Sorted(maps.Keys(calls)) {
		calls[id].answer(c.cfg.Refuse(calls[id].question, why))
	}
}

// called takes a question out whose answer is known.
func (c *Leader) called(id uint64) (call, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	q, ok := c.calls[id]
	delete(c.calls, id)
	return q, ok
}

// carryOut does what the runner wants done.
func (c *Leader) carryOut(now core.Now) {
	t := c.runner.Turn()
	if len(t.Batches) > 0 {
		c.mu.Lock()
		for _, b := range t.Batches {
			c.token++
			c.unsent = append(c.unsent, &outgoing{c: c, round: c.round, token: c.token, batch: b,
				until: now.Mono + patience, after: c.lastID})
		}
		c.send()
		c.mu.Unlock()
	}
	c.answer(t)
	for _, n := range t.Notes {
		c.cfg.Logger.Info(n.Text, n.Args...)
	}
	for _, q := range t.Asks {
		c.ask(q)
	}
	c.tickAt(min(t.WakeAt, now.Mono+timerMax))
}

func (c *Leader) answer(t *statemachine.Turn) {
	for _, r := range t.Replies {
		if q, ok := c.called(r.ID); ok {
			c.reply(r, q)
		}
	}
	for _, r := range t.Refused {
		if q, ok := c.called(r.ID); ok {
			q.answer(c.cfg.Refuse(q.question, r.Err))
		}
	}
}

func (c *Leader) ask(q statemachine.Question) {
	c.mu.Lock()
	round, epoch := c.round, c.epoch
	c.mu.Unlock()
	c.cfg.Ask(c.part, epoch, q.What, func(answer any) {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.round == round && !c.ended {
			c.post(happening{token: q.Token, answer: answer})
		}
	})
}

// tickAt makes sure that the runner's timers are looked at by then.
func (c *Leader) tickAt(at core.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if at == 0 || c.ended || c.wakeAt != 0 && c.wakeAt <= at {
		return
	}
	c.wakeAt = at
	c.cfg.Later(at, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.wakeAt != at || c.ended || !c.loaded {
			return
		}
		c.wakeAt = 0
		c.post(happening{tick: true})
	})
}

// send appends what was not sent. Where one failed, all that were sent must have an outcome first, so that the
// order stays. Lock held.
func (c *Leader) send() {
	if c.ended || c.asleep || c.failed && c.sent > 0 {
		return
	}
	c.failed = false
	for _, o := range c.unsent {
		c.sent++
		a := core.Append{Stream: c.stream, Origin: core.OriginClient, Ack: core.AckCommit, IfEpoch: c.epoch,
			Batch: o.batch.Bytes(), Here: true, WaitMax: writeWait, To: o}
		if s := o.batch.Span(); s != nil {
			a.Txn = &s.Append
		}
		c.cfg.Log().Append([]core.Append{a})
	}
	c.unsent = nil
}

// mayPass reports whether a batch that was not appended may be, if it is sent again: the stream may only have woken.
func (o *outgoing) mayPass(err error) bool {
	switch core.KindOf(err) {
	case core.NotLeader, core.NoLeader, core.Unavailable, core.Refused:
		return true
	case core.Conflict, core.Fenced:
		e, _ := err.(*core.Error)
		return o.batch.Span() == nil || e != nil && e.Epoch != 0 // else it is its producer that may not
	}
	return false
}

// Appended is told what became of a batch, by the node's loop. One that was certainly not appended is sent
// again: the stream may only have woken.
func (o *outgoing) Appended(_ uint64, a core.Appended, err error) {
	c := o.c
	now := c.cfg.Now().Mono
	c.mu.Lock()
	defer c.mu.Unlock()
	if o.round != c.round {
		return
	}
	c.sent--
	if o.mayPass(err) && !c.ended && now < o.until {
		c.failed = true
		at, _ := slices.BinarySearchFunc(c.unsent, o.token, func(u *outgoing, t uint64) int {
			return cmp.Compare(u.token, t)
		})
		c.unsent = slices.Insert(c.unsent, at, o)
		c.cfg.Later(now+retry, func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.send()
		})
		return
	}
	if err == nil {
		c.proof.through = max(c.proof.through, o.after)
	}
	if core.KindOf(err) == core.NotBegun {
		err = &statemachine.NotBegun{Marker: a.Base, Err: err}
	}
	c.post(happening{batch: o.batch, base: a.Base, err: err})
	if c.failed {
		c.send()
	}
}

// suspend holds the writes back: nobody leads the stream.
func (c *Leader) suspend() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.asleep = true
}

func (c *Leader) suspended() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.asleep
}

// resume continues in an epoch of this node, if nobody else can have led since.
func (c *Leader) resume(epoch core.Epoch) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if epoch != c.epoch && epoch != c.epoch+1 {
		return false
	}
	c.epoch, c.asleep = epoch, false
	c.send()
	return true
}
