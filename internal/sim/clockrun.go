package sim

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/core/shard/request"
	"trine/internal/journal/format"
)

const (
	// lifetimeMs is the TTL, the delay and the retention in a clock run.
	lifetimeMs = 6000
	// youngFor is how long nothing may happen to a message, in true time.
	youngFor = (lifetimeMs - core.Time(core.ClockTolerance)) * core.Millisecond
	// followWithin is how soon all nodes follow a step of all clocks, even if they fail meanwhile.
	followWithin = 8 * core.Second
)

// clockRun steps wall clocks while nodes fail, and compares all expiries and delays with the true time.
type clockRun struct {
	*runner
	allClocks  bool      // the clocks of all nodes step together
	jumpedAt   core.Time // when they last did
	farAhead   bool      // they are either right or days ahead, which must delete no history
	corrected  bool      // a provisional time has stepped forward, which ends delays early
	staleUntil core.Time // until then, a replaced leader may report an outdated number of messages
	streams    []*timedStream
}

// timedStream is a stream without consumers, whose messages have one kind of timer.
type timedStream struct {
	*core.Stream
	w      *World
	sentAt []core.Time
	stamps []core.Stamp
	acked  []timedMessage
}

type timedMessage struct {
	sentAt core.Time
	offset core.Offset
}

// The names of the queues.
const (
	queueTTL   = "queue-ttl"
	messageTTL = "message-ttl"
	delayed    = "delayed"
)

// Appended records an acknowledgment.
func (s *timedStream) Appended(token uint64, a core.Appended, err error) {
	if err == nil && a.Base >= 0 {
		s.acked = append(s.acked, timedMessage{s.sentAt[token], a.Base})
	}
}

// RunClocks plays one seed with wrong clocks.
func RunClocks(seed uint64, v Variant) *Report {
	size := []int{3, 2, 3, 1, 3}[seed%5]
	return runWith(size, seed, v.Trace, "", func(r *runner) {
		w := r.w
		c := &clockRun{runner: r, allClocks: size == 1 || w.chance(20)}
		c.farAhead = c.allClocks && seed%2 == 0
		w.tiny, w.drifts = true, w.chance(50)
		w.onView = func(_ *Node, v *shard.View) {
			c.corrected = c.corrected || !c.allClocks && v.Clock != nil && len(v.Clock.Skipped) > 0
		}
		if seed%5 == 4 {
			w.witness = 3
		}
		if !c.allClocks && w.chance(50) {
			w.fired("clock wrong from boot")
			c.stepClock(c.anyNode(), nil)
		}
		if r.begin() && c.defineStreams() {
			c.play()
		}
	})
}

func (c *clockRun) anyNode() *Node { return c.w.Nodes[c.w.rng.IntN(len(c.w.Nodes))] }

func (c *clockRun) defineStreams() bool {
	w := c.w
	defs := []core.Definition{
		{Name: queueTTL, Queue: &core.QueueSettings{TTLMs: lifetimeMs, DeliveryLimit: -1}},
		{Name: messageTTL, Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}},
		{Name: delayed, Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}},
		{Name: "retained", Keep: core.Keep{MsMax: lifetimeMs}},
	}
	for _, d := range defs {
		d.Policy = core.Majority(len(w.Nodes))
		s := &timedStream{w: w}
		w.Nodes[0].Ask(&request.Define{Args: &d, Done: func(st *core.Stream, _ error) { s.Stream = st }})
		defined := w.Until(5*core.Second, func() bool { return s.Stream != nil })
		if !defined {
			c.fail(Stuck, "%s cannot be defined", d.Name)
			return false
		}
		c.streams = append(c.streams, s)
	}
	return true
}

func (c *clockRun) play() {
	w := c.w
	for range 100 {
		if w.chance(15) {
			c.disturb()
		}
		for _, s := range c.streams {
			s.publish(w.clients()[w.rng.IntN(len(w.clients()))])
		}
		c.observe(250 * core.Millisecond)
	}
	c.observe(lifetimeMs*core.Millisecond + 8*core.Second) // the clocks stay wrong
	if c.allClocks {
		c.checkTimeFollowed()
		c.observe(15 * core.Second) // a returning leader restarts the timers of messages from the future
	}
	for _, s := range c.streams {
		if len(s.acked) == 0 {
			c.fail(Stuck, "%s has accepted no message", s.Name)
		} else if s.Queue != nil {
			c.checkTimersRan(s)
		} else {
			c.checkRetentionRan(s)
		}
	}
}

func (c *clockRun) disturb() {
	w, n := c.w, c.anyNode()
	victims := []*Node{n}
	if w.chance(30) {
		victims = w.Nodes
	}
	switch kind := w.rng.IntN(8); {
	case kind < 4 && c.allClocks:
		w.fired("all clocks step")
		skew := w.drawSkew()
		if c.farAhead && skew != 0 {
			skew = max(skew, -skew) + 2*format.FutureMs
		}
		c.jumpedAt = w.now
		for _, n := range w.Nodes {
			n.skew = skew
		}
	case kind < 4:
		w.fired("clock step")
		c.stepClock(n, nil)
	case kind == 4:
		c.staleUntil = w.now + 4*core.Second
		w.Isolate(n.ID)
		w.After(w.between(0, 3*core.Second), w.Repair)
	case kind == 5:
		c.staleUntil = w.now + 4*core.Second
		n.Pause()
		w.After(w.between(0, 3*core.Second), n.Resume)
	default:
		for _, n := range victims {
			// If all machines reboot with clocks that are less than an hour ahead, that looks like downtime.
			if kind == 6 && !c.allClocks {
				n.PowerCut()
			} else {
				n.Kill("fault")
			}
			c.restart(n, 2*core.Second)
		}
	}
}

func (s *timedStream) publish(n *Node) {
	now := n.now()
	if !n.runs() || !n.Member || now.Doubt() == core.ClockUnknown { // its front ends are waiting for a lease
		return
	}
	r := core.Record{Stamp: now.Wall, Value: make([]byte, 300)}
	switch s.Name {
	case messageTTL:
		r.Expires = core.ExpiresIn(now.Wall, lifetimeMs)
	case delayed:
		r.NotBefore = now.Wall + lifetimeMs
	}
	n.Ask(&request.Append{Appends: []core.Append{{Stream: s.ID, To: s, Token: uint64(len(s.sentAt)), Records: []core.Record{r}}}})
	s.sentAt, s.stamps = append(s.sentAt, s.w.now), append(s.stamps, r.Stamp)
}

// observe lets time pass, and checks that nothing happens early.
func (c *clockRun) observe(d core.Time) {
	for end := c.w.now + d; c.w.now < end && len(c.broken) == 0; {
		c.w.Run(250 * core.Millisecond)
		for _, s := range c.streams {
			if s.Queue != nil {
				c.checkQueue(s)
			} else if !c.allClocks || c.farAhead {
				c.checkLog(s)
			}
		}
	}
}

// young returns the messages that must not have expired yet.
func (c *clockRun) young(acked []timedMessage) (found []timedMessage) {
	for _, m := range acked {
		if c.w.now < m.sentAt+youngFor {
			found = append(found, m)
		}
	}
	return found
}

func (s *timedStream) countReady(done func(ready int)) {
	s.w.Nodes[0].Ask(&request.Inspect{Args: &core.InspectAsk{Stream: s.ID}, Done: func(info core.QueueInfo, err error) {
		if err == nil {
			done(int(info.Ready))
		}
	}})
}

func (c *clockRun) checkQueue(s *timedStream) {
	if c.w.now < c.staleUntil {
		return
	}
	acked := s.acked
	s.countReady(func(ready int) {
		if c.jumpedAt != 0 && c.w.now < c.jumpedAt+followWithin+youngFor {
			return // TTLs and delays follow clocks that agree
		}
		young := len(c.young(acked))
		if s.Name == delayed && !c.corrected && ready > len(s.sentAt)-young || s.Name != delayed && ready < young {
			c.fail(Premature, "%s has %d ready messages, but %d of its %d are young", s.Name, ready, young, len(s.sentAt))
		}
	})
}

// firstOnDisk returns the offset at which a node's disk begins the stream, or -1 if it has no records.
func (s *timedStream) firstOnDisk(n *Node) core.Offset {
	entries, err := n.j.Load(core.Load{Stream: s.ID, ByIndex: true, BytesMax: 1})
	if err != nil || len(entries) == 0 {
		return -1
	}
	return entries[0].Base
}

func (c *clockRun) checkLog(s *timedStream) {
	for _, n := range c.w.clients() {
		if !n.up {
			continue
		}
		first := s.firstOnDisk(n)
		for _, m := range c.young(s.acked) {
			if m.offset < first {
				c.fail(Premature, "node %d has deleted offset %d after %d ms", n.ID, m.offset, (c.w.now-m.sentAt)/core.Millisecond)
			}
		}
	}
}

// checkTimeFollowed requires that every node uses the time of the system clocks, unless their date is impossible.
func (c *clockRun) checkTimeFollowed() {
	for _, n := range c.w.Nodes {
		system := n.machineNow().Wall
		if off := n.now().Wall - system; system > earliestStamp+hourMs && max(off, -off) > 2*core.ClockTolerance {
			c.fail(Overdue, "the time of node %d is %d ms ahead of all clocks, and %s", n.ID, off, n.now().Doubt())
		}
	}
}

func (c *clockRun) checkTimersRan(s *timedStream) {
	ready := -1
	s.countReady(func(count int) { ready = count })
	c.w.Until(5*core.Second, func() bool { return ready >= 0 })
	if s.Name == delayed && ready < len(s.acked) || s.Name != delayed && ready != 0 {
		c.fail(Overdue, "%s has %d ready messages of %d at the end", s.Name, ready, len(s.acked))
	}
}

// checkRetentionRan requires that every replica deletes old records. That may wait until most clocks are right.
func (c *clockRun) checkRetentionRan(s *timedStream) {
	w := c.w
	if c.allClocks || len(w.Nodes) < 3 {
		for _, n := range w.Nodes {
			n.skew = 0
		}
	}
	// Retention waits for records that are dated slightly ahead, as they are after such clocks have been corrected.
	slightlyAhead := func(stamp core.Stamp) bool {
		ahead := stamp - stampAt(w.now)
		return ahead > 60_000 && ahead <= format.FutureMs
	}
	if c.allClocks && slices.ContainsFunc(s.stamps, slightlyAhead) {
		return
	}
	last := s.acked[len(s.acked)-1].offset
	for _, n := range w.clients() {
		for end := w.now + 2*core.Minute; s.firstOnDisk(n) <= last && len(c.broken) == 0; {
			s.publish(n)
			c.observe(250 * core.Millisecond)
			if (c.corrected || c.allClocks && !c.farAhead) && n.now().Doubt() == core.ClockDowntime {
				return // the time was far behind, so retention waits for an hour
			}
			if w.now > end {
				c.fail(Overdue, "node %d still has offset %d; its time is %s", n.ID, last, n.now().Doubt())
			}
		}
	}
}
