package shard

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/replica"
	"trine/internal/core/shard/peers"
)

// A node's streams can be divided among data shards, which step in parallel (decision 001). A data step handles the
// routine work of its streams, and passes anything else to the next control step.

// handoff is what a data shard's steps have left for the next control step.
type handoff struct {
	heard      []heardFrom // at most one for each peer
	progressed []*copyOf
}

type heardFrom struct {
	peer *peers.Peer
	at   core.Time
}

// Data returns the data shard with an index from 1 to Config.Shards.
func (s *Shard) Data(index int) *Shard { return s.shards[index] }

// of returns the shard that owns a stream.
func (s *Shard) of(id core.StreamID) *Shard { return s.shards[s.router.Of(id)] }

// beginControlStep takes over what the data shards have left for it.
func (s *Shard) beginControlStep() {
	for _, d := range s.shards[1:] {
		h := &d.handoff
		for _, from := range h.heard {
			from.peer.Heard(from.at)
		}
		for _, c := range h.progressed {
			c.progressed = false
			s.progress.Track(&c.progress)
		}
		*h = handoff{h.heard[:0], core.Emptied(h.progressed)}
		d.loop.RunDeferred()
	}
}

// endControlStep prepares what the data shards read until the next control step.
func (s *Shard) endControlStep() {
	if len(s.shards) == 1 {
		return
	}
	core.Assert(!s.group.Marked() && !s.outbox.Touched(), "a control step left work that data shards cannot see")
	s.meta.Catalog.Nodes() // fills its cache, which a data step must not do
	all, indexBytes := replica.Tails{}, 0
	for _, d := range s.shards {
		all, indexBytes = all.Plus(d.writer.Tails), indexBytes+d.loader.IndexBytes
	}
	for _, d := range s.shards {
		d.writer.SetNodeTails(all)
		d.loader.SetNodeBytes(indexBytes)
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

// heard records that a message from a peer arrived at a time.
func (s *Shard) heard(p *peers.Peer, at core.Time) {
	h := &s.handoff
	if s.loop.Exclusive {
		p.Heard(at)
	} else if i := slices.IndexFunc(h.heard, func(from heardFrom) bool { return from.peer == p }); i >= 0 {
		h.heard[i].at = max(h.heard[i].at, at)
	} else {
		h.heard = append(h.heard, heardFrom{p, at})
	}
}

// trackProgress records whether the work on a copy has changed what a report would say.
func (s *Shard) trackProgress(c *copyOf) {
	if s.loop.Exclusive {
		s.progress.Track(&c.progress)
	} else if !c.progressed && s.progress.Tracks(&c.progress) {
		c.progressed, s.handoff.progressed = true, append(s.handoff.progressed, c)
	}
}

// routine reports whether the remaining work on a replica leaves nodeState unchanged. That excludes changes of its
// leadership or replication mode, its repair and its removal.
func (c *copyOf) routine() bool {
	st := c.Log.Status()
	return st.Leads == c.Leads && (!c.Leads || st.Epoch == c.Epoch && !c.Def.Changing) &&
		c.Transfer == nil && !c.rebuild.NeedsControlStep() && !c.elections.Retiring
}
