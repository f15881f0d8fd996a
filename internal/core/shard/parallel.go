package shard

import (
	"trine/internal/core"
	"trine/internal/core/replica"
)

// A node's streams can be divided among data shards, which step in parallel (decision 001):
//
//	                 nodeState               a data shard's state and streams
//	control step     reads and writes        reads and writes, of all shards
//	data step        only reads              reads and writes, of its own shard
//
// A data step handles the routine work of its streams. It passes anything else to the next control step with
// exclusively. In a control step all shards use the same stepState, so the node behaves like a single shard.
//
// A timer or callback runs on the shard that registered it. Code that registers one for nodeState therefore switches
// to the control shard first.

// handoff is what a data shard's steps have left for the next control step.
type handoff struct {
	calls      []func()
	heard      []heardFrom // at most one for each peer
	progressed []*copyOf   // for trackProgress
}

type heardFrom struct {
	peer *peer
	at   core.Time
}

// Data returns the data shard with an index from 1 to Config.Shards.
func (s *Shard) Data(index int) *Shard { return s.shards[index] }

// of returns the shard that owns a stream.
func (s *Shard) of(id core.StreamID) *Shard { return s.shards[s.router.Of(id)] }

// control returns the control shard. It may be called only in a control step.
func (s *Shard) control() *Shard {
	core.Assert(s.exclusive, "a data shard attempted to change the state of the node")
	return s.shards[Control]
}

// exclusively calls do in a control step: now if this is one, and otherwise at the beginning of the next one. Thus
// nodeState does not change in between.
func (s *Shard) exclusively(do func()) {
	if s.exclusive {
		do()
		return
	}
	if s.handoff.calls = append(s.handoff.calls, do); len(s.handoff.calls) == 1 {
		s.requestControlStep()
	}
}

func (s *Shard) requestControlStep() { s.out.Posts = append(s.out.Posts, Event{Kind: Tick}) }

// post calls do in a step that may use the state of another shard: now if possible, and otherwise in its next step.
func (s *Shard) post(to *Shard, do func()) {
	if s.exclusive || to == s {
		do()
		return
	}
	s.out.Posts = append(s.out.Posts, Event{Kind: Posted, ID: uint64(to.index), call: do})
}

// beginControlStep shares the step's state with the data shards, and takes over what they have left for it.
func (s *Shard) beginControlStep() {
	for _, d := range s.shards[1:] {
		d.stepState = s.stepState
	}
	for _, d := range s.shards[1:] {
		h := &d.handoff
		for _, from := range h.heard {
			from.peer.Heard(from.at)
		}
		for _, c := range h.progressed {
			if c.progressed = false; s.hosts(c) {
				s.trackProgress(c)
			}
		}
		for _, do := range h.calls {
			do()
		}
		*h = handoff{core.Emptied(h.calls), h.heard[:0], core.Emptied(h.progressed)}
	}
}

// endControlStep prepares what the data shards read until the next control step.
func (s *Shard) endControlStep() {
	if len(s.shards) == 1 {
		return
	}
	core.Assert(len(s.dirty)+len(s.touched) == 0, "a control step left work that data shards cannot see")
	s.machine.Nodes() // fills its cache, which a data step must not do
	all, indexBytes := replica.Tails{}, 0
	for _, d := range s.shards {
		all, indexBytes = all.Plus(d.tails), indexBytes+d.indexBytes
	}
	for _, d := range s.shards {
		d.otherTails, d.stepState = all.Minus(d.tails), &d.ownStep
		d.otherIndexBytes = indexBytes - d.indexBytes
	}
}

// dispatch passes an event of a control step to the shard that owns it.
func (s *Shard) dispatch(e *Event) {
	if len(s.shards) == 1 {
		s.event(e)
		return
	}
	s.router.Route(*e, func(shard int, e Event) { s.shards[max(shard, Control)].event(&e) })
}

// heard records that a message from a peer has arrived.
func (s *Shard) heard(p *peer) {
	if s.exclusive {
		p.Heard(s.now.Mono)
		return
	}
	h := &s.handoff
	for i := range h.heard {
		if h.heard[i].peer == p {
			h.heard[i].at = s.now.Mono
			return
		}
	}
	h.heard = append(h.heard, heardFrom{p, s.now.Mono})
}

// routine reports whether the remaining work on a replica leaves nodeState unchanged. That excludes changes of its
// leadership or replication mode, its repair and its removal.
func (c *copyOf) routine() bool {
	st := c.rep.Status()
	return st.Leads == c.leads && (!c.leads || st.Epoch == c.epoch && !c.def.Changing) &&
		c.yielding == nil && (c.healing == nil || c.healing.backfill && !c.healing.full) && !c.released
}
