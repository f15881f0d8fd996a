package shard

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
)

// reader is one Read that this node answers: of its own front ends, or another's.
type reader struct {
	ask   core.Read
	done  func([]core.ReadAnswer)
	until core.Time
	parts []core.ReadAnswer
	loads int // under way
	over  bool
	waits bool // for more
	hangs bool // on its streams: they wake it, until it is over
	split bool // it reads one group of a splitRead, whose coordinator keeps the time

	oversize []func() // each reads a part whose first batch is much larger than its limit

	mends   bool      // what it asked for is being fetched from a peer
	patient core.Time // it waits for that until then
}

// read answers a Read here, or has the leader answer it: see readElsewhere.
func (s *Shard) read(r *core.Read, until core.Time, done func([]core.ReadAnswer)) {
	r.BytesMin = record.ReachableMinimum(r, r.BytesMin)
	if s.spansShards(r) {
		s.readAcrossShards(r, done)
		return
	}
	if !s.reads(r) {
		s.readElsewhere(r, until, done)
		return
	}
	s.tryRead(&reader{ask: *r, done: done, until: s.now.Mono + r.Wait, patient: s.now.Mono + hurtPatient})
}

// reads says whether this node answers a Read itself.
func (s *Shard) reads(r *core.Read) bool {
	if r.Here || len(r.Parts) != 1 {
		return true
	}
	c := s.copies[r.Parts[0].Stream]
	return c != nil && (c.leads || r.Copy && !s.readsElsewhere(r) && !c.lags(r.Parts[0].From) && !s.leaderHasMore(c, r.Parts[0].From))
}

// readElsewhere asks the leader. While there is none it asks again until then; 0: for as long as
// the reader waits, or some seconds.
func (s *Shard) readElsewhere(r *core.Read, until core.Time, done func([]core.ReadAnswer)) {
	err := s.notLeader("read", r.Parts[0].Stream)
	if until == 0 {
		until = s.now.Mono + max(r.Wait, errandWait)
	}
	if err.Kind == core.NotExist || s.now.Mono >= until {
		done([]core.ReadAnswer{{Err: err}})
		return
	}
	began, pause := s.now.Mono, 20*core.Millisecond
	again := func() {
		r.Wait = max(r.Wait-(s.now.Mono+pause-began), 0) // what it has waited already counts
		s.timers.Add(s.now.Mono+pause, func() { s.read(r, until, done) })
	}
	to := err.Leader
	if err.Kind != core.NotLeader || !s.living(to) {
		to = s.copyElsewhere(r)
	}
	if to == 0 && r.FailFast && s.staysUnreachable(r.Parts[0].Stream) {
		done([]core.ReadAnswer{{Err: err}})
		return
	}
	if to == 0 {
		again()
		return
	}
	ask := *r
	ask.Here = true
	s.request(to, &ask, func(resp *core.Response) {
		if b, ok := resp.Body.(*core.ReadDone); ok && resp.Err == nil && len(b.Parts) == 1 {
			if k := core.KindOf(b.Parts[0].Err); k != core.NotLeader && k != core.NoLeader {
				done(b.Parts)
				return
			}
		}
		again()
	})
}

// staysUnreachable reports whether a stream's leader is down or cut off from this node, and no other node can replace it.
func (s *Shard) staysUnreachable(id core.StreamID) bool {
	v := s.views[id]
	return v != nil && !v.NeedsLease() && (v.Leader == 0 || slices.Contains(s.ownHealth().Unreachable, v.Leader))
}

// copyElsewhere gives a living node whose copy may answer while nobody leads; 0: none may, or has one.
func (s *Shard) copyElsewhere(r *core.Read) (at core.NodeID) {
	v := s.views[r.Parts[0].Stream]
	if !r.Copy || v == nil {
		return 0
	}
	for _, m := range v.Members {
		if m.Node != s.cfg.Self.Node && s.living(m.Node) && s.stands(m.Disk) &&
			(at == 0 || m.InSync && !s.detector.Of(m.Node).Demoted) {
			at = m.Node
		}
	}
	return at
}

// tryRead reads what is there now. With too little it waits on its streams.
func (s *Shard) tryRead(r *reader) {
	r.parts = make([]core.ReadAnswer, len(r.ask.Parts))
	r.waits, r.mends, r.oversize = false, false, nil
	left := bytesLimit(&r.ask)
	for i := range r.ask.Parts {
		left -= s.readPart(r, i, left)
	}
	if r.loads == 0 {
		s.readDone(r)
	}
}

// bytesLimit returns the limit on the size of a Read's answer.
func bytesLimit(r *core.Read) int {
	if r.BytesMax <= 0 {
		return 1 << 30
	}
	return r.BytesMax
}

// measure returns the size of the batches in an answer, and whether it reports something that must not wait.
func measure(parts []core.ReadAnswer) (size int, final bool) {
	for i := range parts {
		for _, b := range parts[i].Batches {
			size += len(b)
		}
		final = final || parts[i].Err != nil || parts[i].Diverging != nil
	}
	return size, final
}

// readPart fills one part and gives the bytes it took.
func (s *Shard) readPart(r *reader, i int, left int) int {
	p, a := &r.ask.Parts[i], &r.parts[i]
	c := s.copies[p.Stream]
	if c == nil || !c.leads && !r.ask.Copy {
		a.Err = s.notLeader("read", p.Stream)
		if v := s.views[p.Stream]; v != nil {
			a.Leader, a.Epoch = v.Leader, v.Epoch
		}
		return 0
	}
	s.describe(c, a)
	if p.IfEpoch != 0 && p.IfEpoch != a.Epoch {
		kind := core.Fenced
		if p.IfEpoch > a.Epoch {
			kind = core.Unavailable
		}
		a.Err = &core.Error{Op: "read", Name: c.def.Name, Kind: kind, Epoch: a.Epoch}
		return 0
	}
	if p.LastEpoch != 0 {
		if end := s.memory(c).EndOf(p.LastEpoch, c.rep.Status().Last, c.rep.Status().LogEnd); end.Epoch != p.LastEpoch || end.Base < p.From {
			a.Diverging = &end
			return 0
		}
	}
	limit := a.Committed
	if r.ask.Stable {
		limit = a.Stable
	}
	if c.lags(p.From) || p.From > c.rep.Status().LogEnd && c.leads && !s.certain(c) { // another replica may have that offset
		a.Err = s.notLeader("read", p.Stream)
		return 0
	}
	if p.From < c.firstOffset() || p.From > c.rep.Status().LogEnd {
		a.Err = &core.Error{Op: "read", Name: c.def.Name, Kind: core.OutOfRange}
		return 0
	}
	if p.From >= limit || left <= 0 {
		return 0
	}
	if c.isRemote(p.From) {
		c.referToBucket(p.From, a)
		return 0
	}
	return s.fetch(r, i, c, limit, min(p.BytesMax, left))
}

// orphaned says whether a copy's stream waits for its master, the only one that may lead it. All that
// the copy has came from there and will be there again, whether it heard yet that it holds or not: a
// run that began since then heard nothing.
func (s *Shard) orphaned(c *copyOf) bool {
	v := s.views[c.id]
	return v != nil && !c.leads && v.Leader == 0 && !v.Changing && !c.raft && v.Policy.Election == core.ElectNone
}

// describe says where a stream stands.
func (s *Shard) describe(c *copyOf, a *core.ReadAnswer) {
	a.Start, a.Committed, a.Epoch = c.firstOffset(), c.readable(), c.epoch
	a.Stable = c.stable()
	if end := c.rep.Status().LogEnd; a.Stable == a.Committed && end > a.Stable && s.orphaned(c) {
		a.Committed, a.Stable = end, c.plainUntil(end)
	}
	if v := s.views[c.id]; v != nil {
		a.Leader = v.Leader
		if !c.leads {
			a.Epoch = v.Epoch
		}
	}
}

// stable gives the offset below which no transaction is open. One whose first records are gone does not
// keep readers below the stream's start, where there is nothing to read.
func (c *copyOf) stable() core.Offset { return max(c.start, c.mem.Stable(c.readable())) }

// plainUntil gives where the first transaction begins or ends behind what was applied; end: nowhere.
func (c *copyOf) plainUntil(end core.Offset) core.Offset {
	for t, i := c.rep.Tail(), c.done+1; i <= t.Last(); i++ {
		e := t.Entry(i)
		if h, err := record.Parse(e.Data); e.Kind == core.EntryBatch && err == nil && h.Transactional() {
			return e.Base
		}
	}
	return end
}

// fetch takes whole batches from memory, or has the disk read for them.
func (s *Shard) fetch(r *reader, i int, c *copyOf, limit core.Offset, bytesMax int) int {
	p := &r.ask.Parts[i]
	t := c.rep.Tail()
	at := t.AtOffset(p.From)
	if e := t.Entry(at); e == nil || at == t.First() && e.Base > p.From {
		if p.From >= s.tailBase(c) {
			return 0
		}
		firstMax := 0
		if len(r.parts) > 1 || r.split {
			firstMax = bytesMax + firstBatchSlack
		}
		s.loadPart(r, i, c, limit, bytesMax, firstMax)
		return bytesMax
	}
	return s.collect(r, i, c, t.Slice(at, t.Last(), bytesMax), limit, bytesMax)
}

// firstBatchSlack is by how much each part of a Read may exceed its limit while all of them are read from disk in
// parallel. Larger first batches are read one at a time, and only until the answer is full.
const firstBatchSlack = 1 << 20

// loadPart reads a part's batches from disk. firstMax is as in core.Load.
func (s *Shard) loadPart(r *reader, i int, c *copyOf, limit core.Offset, bytesMax, firstMax int) {
	p, a := &r.ask.Parts[i], &r.parts[i]
	r.loads++
	if a.Lent = nil; r.ask.Borrow {
		a.Lent = &core.Lent{}
	}
	l := core.Load{Stream: c.id, From: p.From, BytesMax: bytesMax, FirstMax: firstMax, Lent: a.Lent}
	l.Uploaded = s.onlyBucketCanReplace(c, p.From)
	l.Past = s.past(c) && !l.Uploaded
	forgot := c.forgot
	s.loadForClient(c, l, func(es []core.Entry, err error) {
		r.loads--
		switch {
		case firstMax > 0 && core.KindOf(err) == core.TooLarge:
			r.oversize = append(r.oversize, func() {
				if s.hosts(c) {
					s.loadPart(r, i, c, limit, bytesMax, 0)
				} else {
					s.tryRead(r)
				}
			})
		case r.ask.Stable && forgot != c.forgot: // what was rolled back may be among it, and nobody knows now
			r.mends, es = true, nil
		case c.isRemote(p.From) || c.lags(p.From): // the disk may have skipped released records
			r.mends, es = true, nil
		case err == nil:
		case core.KindOf(err) == core.NotLeader: // the disk has stalled, and may still write into a.Lent
			a.Err, a.Lent, r.mends = err, nil, r.mends || !s.reads(&r.ask)
		case l.Uploaded && core.KindOf(err) == core.Unavailable:
			s.readUploaded(r, i, c, err)
		case s.harmed(c, err) && s.now.Mono < r.patient:
			r.mends = true
		default:
			a.Err = &core.Error{Op: "read", Name: c.def.Name, Kind: core.Unavailable, Err: err}
		}
		if s.collect(r, i, c, es, limit, bytesMax) == 0 && err == nil {
			t := c.rep.Tail() // nothing of what the disk had is left: what is in memory comes next
			at := t.AtOffset(p.From)
			for ; at < t.Last() && t.Entry(at).Kind != core.EntryBatch; at++ {
			}
			s.collect(r, i, c, t.Slice(at, t.Last(), bytesMax), limit, bytesMax)
		}
		if r.loads == 0 {
			s.readDone(r)
		}
	})
}

// onlyBucketCanReplace reports whether a stream has no other replica, and an offset is in the bucket.
func (s *Shard) onlyBucketCanReplace(c *copyOf, o core.Offset) bool {
	m := c.mem.Manifest()
	return m.HasObjects() && o >= m.Start && o < m.End && len(s.membersOf(c)) == 1
}

// readUploaded refers a part to the bucket after the disk has failed to read it.
func (s *Shard) readUploaded(r *reader, i int, c *copyOf, err error) {
	from := r.ask.Parts[i].From
	if !s.onlyBucketCanReplace(c, from) { // the manifest has changed during the load
		r.mends = true
		return
	}
	if !c.fallbackLogged {
		c.fallbackLogged = true
		s.note(8, "local replica is corrupt; reading from tiered storage", "stream", s.nameOf(c), "offset", from, "err", err)
	}
	c.referToBucket(from, &r.parts[i])
}

// tailBase gives the first offset that the tail in memory would hold.
func (s *Shard) tailBase(c *copyOf) core.Offset {
	t := c.rep.Tail()
	if e := t.Entry(t.First()); e != nil {
		return e.Base
	}
	return t.Next()
}

// collect puts batches into an answer.
func (s *Shard) collect(r *reader, i int, c *copyOf, es []core.Entry, limit core.Offset, bytesMax int) int {
	p, a := &r.ask.Parts[i], &r.parts[i]
	size, next := 0, p.From
	a.Batches = slices.Grow(a.Batches, len(es))
	for k := range es {
		e := &es[k]
		if e.Kind != core.EntryBatch || e.Next() <= p.From {
			continue
		}
		if e.Base >= limit || size > 0 && size+len(e.Data) > bytesMax {
			break
		}
		a.Batches = append(a.Batches, e.Data)
		if size, next = size+len(e.Data), e.Next(); r.ask.Identify {
			a.Entries = append(a.Entries, core.EntryID{Index: e.Index, Epoch: e.Epoch})
		}
	}
	if r.ask.Stable && size > 0 {
		a.Aborted = c.mem.Aborted(p.From, next)
	}
	return size
}

// readDone answers, or waits for more.
func (s *Shard) readDone(r *reader) {
	if r.over {
		return
	}
	if r.mends {
		s.timers.Add(s.now.Mono+hurtRetry, func() { s.readAgain(r) })
		return
	}
	size, final := measure(r.parts)
	if len(r.oversize) > 0 && size < bytesLimit(&r.ask) {
		load := r.oversize[0]
		r.oversize = r.oversize[1:]
		load()
		return
	}
	if final || size >= r.ask.BytesMin || s.now.Mono >= r.until ||
		record.AvailableBytes(&r.ask, r.parts) >= r.ask.BytesMin || !r.split && s.readsElsewhere(&r.ask) {
		r.over, r.oversize = true, nil
		r.done(r.parts)
		return
	}
	first := !r.hangs && !r.split
	r.waits = true
	for i := range r.ask.Parts {
		if c := s.copies[r.ask.Parts[i].Stream]; c != nil && !r.hangs {
			c.waiters = append(pruned(c.waiters), r)
		}
	}
	r.hangs = true
	if first {
		s.timers.Add(r.until, func() {
			if !r.over && r.loads == 0 {
				s.tryRead(r)
			}
		})
	}
}

// readAgain reads what was damaged, here or where the stream is led by now.
func (s *Shard) readAgain(r *reader) {
	if r.over {
		return
	}
	if r.over = !s.reads(&r.ask); r.over {
		s.readElsewhere(&r.ask, 0, r.done)
		return
	}
	s.tryRead(r)
}

// pruned forgets those who were answered, each time the slice would grow.
func pruned(ws []*reader) []*reader {
	if len(ws) < cap(ws) {
		return ws
	}
	keep := ws[:0]
	for _, r := range ws {
		if !r.over {
			keep = append(keep, r)
		}
	}
	clear(ws[len(keep):])
	return keep
}

// wake has those who wait for more of a stream look again, once there may be more
// or it is no longer to be read here.
func (s *Shard) wake(c *copyOf) {
	if len(c.waiters) == 0 {
		return
	}
	next := c.readable()
	if next == c.woken && c.leads == c.wokenLeads {
		return
	}
	c.woken, c.wokenLeads = next, c.leads
	ws := c.waiters
	c.waiters = nil // others may come meanwhile
	kept := ws[:0]
	for _, r := range ws {
		if !r.over && r.waits {
			s.tryRead(r)
		}
		if !r.over { // where a transaction is open, most that comes wakes for nothing
			kept = append(kept, r)
		}
	}
	clear(ws[len(kept):])
	c.waiters = append(kept, c.waiters...)
}
