package shard

import (
	"hash/fnv"
	"slices"

	"trine/internal/core"
	"trine/internal/core/shard/request"
	"trine/internal/core/shard/rpc"
)

// ledBatch is how many replicas eachLed visits between two checks of the budget.
const ledBatch = 32

// eachLed passes the replicas that this node leads to visit, in batches and in the order of their IDs, and then calls done.
// Each costs the given units of the budget. It wakes none of them.
func (s *Shard) eachLed(cost int, visit func([]*copyOf), done func()) {
	led, next := make([]*copyOf, 0, ledBatch), core.StreamID(0)
	s.loop.InSlices(func() bool {
		rest := s.list[s.position(next):]
		led = led[:0]
		for _, c := range rest[:min(len(rest), ledBatch)] {
			if next = c.ID + 1; c.Leads && c.Def != nil && !c.delivery.Deleting {
				s.deliverNotices(c)
				led = append(led, c)
			}
		}
		if len(led) > 0 {
			visit(led)
		}
		if s.loop.Spend(2 + cost*len(led)); len(rest) > ledBatch {
			return false
		}
		done()
		return true
	})
}

// figures reports the state of all streams that this node leads.
func (s *Shard) figures(a *request.Figures) {
	all := make([]core.Figures, 0, s.figuresCount+s.figuresCount/8)
	s.eachLed(1, func(led []*copyOf) {
		from := len(all)
		for _, c := range led {
			all = append(all, c.figures())
		}
		if to := len(all); a.Add != nil {
			s.loop.Answer(func() { a.Add(all[from:to]) })
		}
	}, func() {
		s.figuresCount = len(all)
		later(s.loop, a.Done)(all)
	})
}

// listTiered reports the state of the tiered streams that this node leads.
func (s *Shard) listTiered(a *request.ListTiered) {
	var all []*core.TierFigures
	s.eachLed(0, func(led []*copyOf) {
		for _, c := range led {
			if c.retention.Polled(a.Args) {
				all = append(all, c.retention.TierFigures())
			}
		}
	}, func() { later(s.loop, a.Done)(all) })
}

// surveyLed reports the progress of the replicas of all streams that this node leads.
func (s *Shard) surveyLed(a *request.SurveyLed) {
	type progress struct { // much smaller than a core.Survey
		def     *core.Stream
		held    core.Index
		lone    bool
		stalled core.Time
		copies  []core.CopyState
	}
	var about core.Survey
	s.eachLed(2, func(led []*copyOf) {
		part := make([]progress, len(led))
		for i, c := range led {
			st := c.Log.Status()
			part[i] = progress{c.Def, st.Committed, st.Lone, c.Log.CommitStall(s.loop.Now.Mono), s.replicaStates(c, st.Last)}
		}
		s.loop.Answer(func() {
			for _, p := range part {
				about = core.Survey{Leads: true, Held: p.held, Lone: p.lone, Stalled: p.stalled, Copies: p.copies}
				a.Each(p.def, &about)
			}
		})
	}, func() { later(s.loop, a.Done)(nil) })
}

func (c *copyOf) figures() core.Figures {
	st := c.Log.Status()
	f := core.Figures{Stream: c.ID, Start: c.FirstOffset(), Committed: c.Readable(), Epoch: st.Epoch, Held: st.Committed,
		Last: st.Last, Before: c.storage.Checkpointed(), Gap: c.Memory.Gap()}
	f.LowestOffset, f.HasOffsets = c.Memory.LowestOffset()
	if !st.Quiet || c.Raft && st.InSync < len(c.Def.Members) {
		for _, p := range c.Log.Progress(c.Now()) {
			f.Lag = max(f.Lag, p.Lag)
		}
	}
	if f.Queue = c.Queue != nil && c.Ready; f.Queue {
		f.Ready, f.Lent, f.Waiting, f.Consumers = c.Queue.Count()
		f.Delayed, f.Forwarding, f.SetAside = c.Queue.Delayed(), c.Queue.Forwarding(), c.Queue.SetAside()
		_, f.Unsettled = c.Queue.Live()
		c.delivery.EachUnsent(func(core.Consumer) { f.Ready, f.Lent = f.Ready+1, f.Lent-1 })
	}
	if c.retention.Tiered() {
		f.Tier = c.retention.TierFigures()
	}
	return f
}

// survey says how this node's copy is; of the catalog, how its leader's is.
func (s *Shard) survey(a *core.SurveyAsk, done func(core.Survey, error)) {
	c, now := s.get(a.Stream), s.loop.Now.Mono
	if a.Stream == core.CatalogStream {
		c = s.agreed
		if to := s.proposer.Leader(); !a.Here && !c.Leads && to != 0 {
			s.rpc.Survey(to, a, rpc.Timeout, done)
			return
		}
	}
	switch {
	case c == nil:
		done(core.Survey{}, s.meta.NotLeader("survey", a.Stream))
	case a.Usage && c == s.agreed:
		usage := s.rebuild.Usage(now, 0)
		usage.Rebuilds = append(usage.Rebuilds, s.rebuild.Progress()...)
		done(core.Survey{Usage: &usage}, nil)
	case a.Cleaned:
		s.retention.Compacted(&c.retention, func(o core.Offset) { done(core.Survey{Cleaned: o}, nil) })
	default:
		st := c.Log.Status()
		out := core.Survey{Start: c.FirstOffset(), Committed: c.Readable(), End: st.LogEnd, Epoch: st.Epoch, Leader: st.Leader,
			Held: st.Committed, Producers: c.Memory.Clients(a.Producers), Leads: c.Leads, Lone: c.Leads && st.Lone,
			LocalStart: c.rebuild.SurveyedStart(), Copies: s.replicaStates(c, st.Last), Stalled: c.Log.CommitStall(now)}
		out.LastIndex = st.Last
		out.LastEpoch, _ = c.Log.Tail().EpochAt(st.Last)
		if a.Usage {
			out.Usage = new(s.rebuild.Usage(now, c.ID))
		}
		if q := c.Queue; q != nil && a.Unsettled > 0 {
			out.Unsettled, out.Known = q.Unsettled(a.From, a.Unsettled)
			out.Lent, out.Forwards, out.TTLRules = q.Unacked(a.From, out.Known-1), q.Forwards(a.From, out.Known-1), q.TTLRules()
			out.PurgedBelow = q.PurgedBelow()
		}
		done(out, nil)
	}
}

// replicaStates returns what a leader whose log ends at last knows of each replica.
func (s *Shard) replicaStates(c *copyOf, last core.Index) (all []core.CopyState) {
	progress := c.Log.Progress(s.loop.Now.Mono)
	all = slices.Grow(all, len(progress))
	for _, p := range progress {
		if p.Late {
			p.Lag = max(p.Lag, core.LagLimit) // a witness votes in its place
		}
		node := s.peers.NodeOf(p.Disk)
		if peer := s.peers.Get(node); peer != nil {
			p.Stalled = min(p.Stalled, s.loop.Now.Mono-peer.FirstSeen) // the time before a restart does not count
		}
		// Other nodes may see a follower return before its leader does. It may also have lost unflushed entries.
		missed := p.InSync && (p.Match < last || c.Flush == core.FlushLazy && last > 0) && !s.peers.Reachable(node)
		all = append(all, core.CopyState{Disk: p.Disk, Last: p.Match, InSync: p.InSync, Lag: p.Lag,
			CatchingUp: p.CatchingUp || missed, Restoring: p.Restoring, Stalled: p.Stalled})
	}
	return all
}

// Digest is what one copy has applied, for comparing copies: equal indexes must have
// equal sums.
type Digest struct {
	Stream core.StreamID
	Name   string
	Leads  bool
	Bare   bool       // it has nothing to compare: it is a witness's, or between two entries
	Lone   bool       // it leads, and no other copy could take its place
	Last   core.Index // of its log
	Done   core.Index
	Next   core.Offset
	Sum    uint64
	Tail   int // bytes of it in memory
	Epoch  core.Epoch

	DiskStart core.Offset
	Manifest  *core.Manifest
}

// Digests returns a Digest of every copy on this disk. It is for tests: it encodes all.
func (s *Shard) Digests() (ds []Digest) {
	for _, c := range s.list {
		st := c.Log.Status()
		d := Digest{Stream: c.ID, Name: c.Name(), Bare: c.Witness || c.storage.PartlyApplied(),
			Last: st.Last, Done: c.Applied, Tail: c.Log.Tail().Bytes()}
		if h := fnv.New64a(); !d.Bare {
			h.Write(slices.Concat(c.storage.Encode()))
			d.Leads, d.Lone, d.Next, d.Sum, d.Epoch, d.DiskStart, d.Manifest = c.Leads, st.Lone, c.Next, h.Sum64(), st.Epoch, c.Start, c.Memory.Manifest()
		}
		ds = append(ds, d)
	}
	return ds
}

// Survey returns the state of this node's replica of a stream without a step, or the zero value if it has none.
// It is for tests.
func (s *Shard) Survey(id core.StreamID) (about core.Survey) {
	s.survey(&core.SurveyAsk{Stream: id, Here: true}, func(v core.Survey, _ error) { about = v })
	return about
}

// LeaseValid reports whether this node would consider its lease valid at the given time. It is for tests.
func (s *Shard) LeaseValid(now core.Time) bool { return s.lease.Valid(now) }
