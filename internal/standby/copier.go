package standby

import (
	"bytes"
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/wire"
)

const (
	fetchesMax    = 4   // concurrent fetches
	fetchPartsMin = 256 // fewer streams than this are not split over several fetches, unless they are far behind
	farBehind     = 4096
	appendWait    = 5 * core.Second
	padMax        = 1 << 40 // offsets that one fetch may fill with blank batches

	// appendsMax is about how many batches of one fetch are appended at a time. An append needs many times the memory
	// of a small batch.
	appendsMax = 2048
)

// copier fetches batches and appends them at their offsets. The end of the local log is its only cursor.
type copier struct {
	f         *follower
	fetches   int
	large     bool // one of the fetches exceeds FetchBytes
	scheduled bool
	unlocated map[core.StreamID]*stream
	locating  bool
}

func (c *copier) init(f *follower) { *c = copier{f: f, unlocated: map[core.StreamID]*stream{}} }

// schedule calls run once for all the events that are already queued.
func (c *copier) schedule() {
	if !c.scheduled {
		c.scheduled = true
		c.f.after(0, func() {
			c.scheduled = false
			c.run()
			c.f.rounds.advance()
		})
	}
}

// relocate forgets the end of a local log, and asks its leader for it.
func (c *copier) relocate(s *stream) {
	if c.f.streams[s.ID] != s { // it was removed, or has another name now
		return
	}
	s.located, s.verified = false, 0
	c.unlocated[s.ID], c.f.behind[s.ID] = s, s
	c.scheduleLocate(0)
}

// scheduleLocate starts the loop that runs while any stream is not located.
func (c *copier) scheduleLocate(d core.Time) {
	if !c.locating {
		c.locating = true
		c.f.after(d, c.locate)
	}
}

func (c *copier) locate() {
	f := c.f
	again := func() {
		if c.locating = false; len(c.unlocated) > 0 {
			c.scheduleLocate(retryInterval / 2)
		}
	}
	var asked []*stream
	for _, id := range sortedKeys(c.unlocated) {
		if s := c.unlocated[id]; f.streams[id] != s || s.local == nil {
			delete(c.unlocated, id)
		} else if !s.busy {
			asked = append(asked, s)
		}
	}
	if len(asked) == 0 {
		again()
		return
	}
	f.w.tracker.refresh(func() {
		for _, s := range asked {
			if s.local != nil {
				c.located(s, f.w.tracker.lookup(s.local))
			}
		}
		c.schedule()
		again()
	})
}

func (c *copier) located(s *stream, p core.Progress) {
	if !p.Leads || p.RoleRevision != s.local.RoleRevision {
		c.f.setProblem(s, noLeaderHere)
		return
	}
	delete(c.unlocated, s.ID)
	s.located, s.end, s.sourceEpoch, s.trimmed = true, p.Committed, p.SourceEpoch, p.Start
	if s.full != nil && s.end != s.full.end {
		c.leaveFull(s)
	}
	if s.retryAt == 0 && s.known { // after a failed append, the problem lasts until an append succeeds
		c.f.setProblem(s, "")
	}
	c.f.checkTakeover(s)
	if s.known && (s.end == 0 || s.end <= s.progress.Committed && s.sourceEpoch == s.progress.Epoch) {
		s.verified = s.progress.Epoch
	}
	c.f.rounds.reapply(s)
}

// target returns how far a stream may be copied now.
func (s *stream) target() core.Offset {
	if s.class == StateStream {
		return min(s.limit, s.progress.Committed)
	}
	return s.progress.Committed
}

func (c *copier) run() {
	f := c.f
	if f.stopped || f.w.forked || c.fetches == fetchesMax {
		return
	}
	now := f.w.env.Now().Mono
	var near, far []*stream
	for _, id := range sortedKeys(f.behind) {
		switch s := f.behind[id]; {
		case s.busy || !s.located || !s.known || s.diverged:
		case s.reached(s.target()):
			c.succeed(s) // an append with an unknown outcome may have succeeded
		case s.retryAt > now:
		case s.target()-s.end > farBehind || s.failing:
			far = append(far, s)
		default:
			near = append(near, s)
		}
	}
	// Streams that are far behind or keep failing have their own fetches, so they do not delay the others.
	near = c.start(near, fetchPartsMin, fetchesMax)
	if len(near) == 0 {
		c.start(far, 1, fetchesMax-1)
	}
}

// start spreads streams over the free fetches, and returns those that have to wait.
func (c *copier) start(streams []*stream, partsMin, limit int) []*stream {
	slices.SortStableFunc(streams, func(a, b *stream) int { return cmp.Compare(a.fetchedAt, b.fetchedAt) })
	for len(streams) > 0 && c.fetches < limit {
		free := limit - c.fetches
		n := min(max((len(streams)+free-1)/free, partsMin), fetchPartsMax, len(streams))
		seeded := streams[0].seeded()
		if mixed := slices.IndexFunc(streams[:n], func(s *stream) bool { return s.seeded() != seeded }); mixed > 0 {
			n = mixed
		}
		c.fetch(streams[:n], seeded)
		streams = streams[n:]
	}
	return streams
}

// seeded reports whether the next records can be read from a stream that was set aside.
func (s *stream) seeded() bool { return s.seed != nil && s.end < s.seedEnd() }

// seedEnd returns the end of the reusable records. The source may have lost some since they were compared.
func (s *stream) seedEnd() core.Offset { return min(s.seed.Reusable, s.progress.TakenOverAt) }

// fetchedPart is the state of a stream when its fetch began.
type fetchedPart struct {
	*stream
	into   *core.Stream
	source core.Progress
	until  core.Offset
}

func (c *copier) fetch(streams []*stream, seeded bool) {
	w := c.f.w
	request := fetchRequest{BytesMax: FetchBytes, Parts: make([]fetchPart, len(streams)), Mark: c.f.mark}
	parts := make([]fetchedPart, len(streams))
	for i, s := range streams {
		s.busy, s.fetchedAt = true, w.env.Now().Mono
		parts[i] = fetchedPart{s, s.local, s.progress, noLimit}
		request.Parts[i] = fetchPart{s.Name, s.ID, s.end, s.sourceEpoch}
		if s.class == StateStream {
			parts[i].until = s.target()
		}
		if seeded {
			request.Parts[i] = fetchPart{Name: s.seed.StoredAs, Stream: s.seed.Stream, From: s.end}
			parts[i].until = min(parts[i].until, s.seedEnd())
		}
	}
	c.fetches++
	if seeded {
		readParts(w.env, &request, func(*core.Stream) bool { return true }, func(r *fetchResponse) {
			for i := range parts {
				parts[i].fromSeed(&r.Parts[i])
			}
			c.store(parts, r.Parts, true, func() {})
		})
		return
	}
	// Only one fetch is large, because concurrent fetches fill each other's pauses. It has no stream that it would delay.
	large := !c.large && !slices.ContainsFunc(streams, func(s *stream) bool { return !s.backlog })
	if large {
		c.large, request.BytesMax = true, w.fetchBytesMax
	}
	w.peer.Fetch(wire.Append(nil, request.fields), func(b []byte, releaseMemory func(), err error) {
		release := func() {
			c.large = c.large && !large
			releaseMemory()
		}
		var r fetchResponse
		if err == nil {
			err = wire.Decode(b, r.fields)
		}
		if err == nil && len(r.Parts) != len(parts) {
			err = core.Fail("fetch", core.Invalid, "received %d results for %d streams", len(r.Parts), len(parts))
		}
		if c.f.fetchError = err; err != nil {
			r.Parts = make([]fetchResult, len(parts))
			w.env.After(pollInterval, func() { c.store(parts, r.Parts, false, release) })
			return
		}
		c.store(parts, r.Parts, false, release)
	})
}

const noLimit core.Offset = 1<<63 - 1

// fromSeed adapts the result of reading a stream that was set aside. After any error, the rest comes from the primary.
func (p *fetchedPart) fromSeed(r *fetchResult) {
	if r.Status != fetchSkipped && (len(r.Batches) == 0 || r.Start > p.end && r.Start > p.source.Start) {
		p.seed, *r = nil, fetchResult{}
	}
	for i, b := range r.Batches {
		r.Batches[i] = bytes.Clone(b) // an append modifies its batch
	}
}

func (c *copier) store(parts []fetchedPart, results []fetchResult, seeded bool, release func()) {
	stored := join(len(parts), func() {
		release()
		c.fetches--
		c.schedule()
	})
	batches := 0
	for i := range results {
		batches += len(results[i].Batches)
	}
	steps := batches/appendsMax + 1
	for i := range parts {
		p := &parts[i]
		c.storeInSteps(p, results[i], len(results[i].Batches)/steps+1, seeded, func() {
			p.busy = false
			stored()
		})
	}
}

// storeInSteps stores up to size batches at a time. It stops after an incomplete step, because the next one would
// mistake the missing batches for a gap.
func (c *copier) storeInSteps(p *fetchedPart, r fetchResult, size int, seeded bool, done func()) {
	if len(r.Batches) <= size {
		c.storePart(p, &r, seeded, done)
		return
	}
	rest := r
	r.Batches, rest.Batches = r.Batches[:size], r.Batches[size:]
	last, err := record.Check(r.Batches[size-1])
	c.storePart(p, &r, seeded, func() {
		if err != nil || p.diverged || p.end != last.Next() {
			done()
			return
		}
		c.storeInSteps(p, rest, size, seeded, done)
	})
}

func (c *copier) storePart(p *fetchedPart, r *fetchResult, seeded bool, done func()) {
	f, s := c.f, p.stream
	s.backlog, s.failing = false, r.Status == fetchFailed || r.Status == fetchSkipped && s.failing
	switch {
	case f.stopped || f.streams[s.ID] != s || !s.located || r.Status == fetchSkipped:
	case r.Status == fetchDiverged && r.Epoch < max(p.source.Epoch, s.sourceEpoch):
		c.postpone(s, "a former leader responded")
	case r.Status == fetchDiverged:
		f.diverge(s, r.End, lostAtSource, r.End)
	case r.Status != fetchOK:
		c.postpone(s, cmp.Or(r.Error, "invalid response from the primary"))
	case !seeded && r.Epoch > s.progress.Epoch: // no mark covers this epoch until a poll reports it
		s.retryAt = f.w.env.Now().Mono + retryInterval
	default:
		appends, end, err := c.appends(p, r, seeded)
		if !seeded && !s.diverged {
			s.verified = r.Epoch
		}
		switch {
		case len(appends) > 0:
			s.backlog = end < min(r.End, p.until)
			c.append(s, appends, end, done)
			return
		case err != nil:
			c.postpone(s, err.Error())
		case !s.reached(min(p.until, p.source.Committed)):
			c.postpone(s, "the primary returned no records")
		default:
			c.succeed(s)
		}
	}
	done()
}

func (c *copier) append(s *stream, appends []core.Append, end core.Offset, done func()) {
	epoch := appends[len(appends)-1].Copied.SourceEpoch
	c.f.w.env.Append(appends, func(err error) {
		if core.KindOf(err) == core.Full && s.located {
			s.full = &fullCopy{end: s.end, verified: s.verified}
		}
		if err != nil {
			c.postpone(s, err.Error())
			c.relocate(s)
		} else if s.located {
			s.end, s.sourceEpoch = end, epoch
			c.succeed(s)
			c.f.checkTakeover(s)
		}
		done()
	})
}

func (c *copier) succeed(s *stream) {
	c.leaveFull(s)
	if s.retryAt = 0; s.known {
		c.f.setProblem(s, "")
	}
}

func (c *copier) postpone(s *stream, problem string) {
	c.f.setProblem(s, problem)
	s.retryAt = c.f.w.env.Now().Mono + retryInterval // the next poll runs the copier
}

// appends converts a fetch result into the appends that continue the local log, and returns the resulting end. After
// an error, it returns what precedes the invalid batch.
func (c *copier) appends(p *fetchedPart, r *fetchResult, seeded bool) (appends []core.Append, end core.Offset, err error) {
	s := p.stream
	add := func(batches [][]byte, epoch core.Epoch) {
		if seeded || epoch < 0 {
			epoch = 0
		}
		copied := &core.Copied{RoleRevision: p.into.RoleRevision, SourceEpoch: epoch}
		for _, b := range batches {
			appends = append(appends, core.Append{Stream: p.into.ID, Origin: core.OriginCopied, Batch: b, Copied: copied, WaitMax: appendWait})
		}
	}
	end = s.end
	until := min(p.until, s.end+padMax)
	padTo := min(p.emptyUntil(r), until)
	var batches [][]byte
	for _, b := range r.Batches {
		h, err := record.Check(b)
		if err != nil {
			return appends, end, err
		}
		if padTo = 0; h.Base >= until {
			padTo = until
			break
		}
		if (h.Base > end || h.Count < h.Span()) && !c.acceptGap(s, end < r.Start) {
			break
		}
		if batches, err = record.Continue(batches[:0], end, &h, b); err != nil {
			c.f.diverge(s, h.Base, "%v", err)
			break
		}
		if h.Control() && record.MarkerOf(b) == record.Commit {
			c.f.rounds.sawCommit(s, &h)
		}
		if h.Count == 0 && h.Next() <= p.source.Committed { // an empty batch can span several epochs
			h.Epoch = max(h.Epoch, p.source.LastEpoch)
		}
		add(batches, h.Epoch)
		end = max(end, h.Next())
	}
	if padTo > end && c.acceptGap(s, end < r.Start) {
		add(record.Pad(nil, end, padTo, c.f.w.env.Now().Wall), p.source.LastEpoch)
		end = padTo
	}
	return appends, end, nil
}

// emptyUntil returns the offset up to which an empty result proves that the source has no messages.
func (p *fetchedPart) emptyUntil(r *fetchResult) core.Offset {
	until := min(r.End, p.source.Committed)
	if q := p.source.Queue; q != nil {
		for _, unsettled := range q.Unsettled {
			if unsettled.To >= p.end && unsettled.To >= r.Start {
				return min(until, unsettled.From)
			}
		}
		return min(until, q.Known)
	}
	if p.Keep.Compact || r.Start >= r.End {
		return until
	}
	return p.end
}

// acceptGap handles records that the source no longer has, and reports whether the copy can continue.
func (c *copier) acceptGap(s *stream, trimmed bool) bool {
	if s.full == nil && (s.Queue != nil || trimmed) { // see leaveFull
		c.f.rounds.foundGap()
	}
	w := c.f.w
	complete := max(cmp.Or(s.leftOutAt, w.checkpoint.RoundAt), w.state.Since, s.definedAt)
	if s.Keep.Compact && !trimmed && s.end > 0 && s.Keep.TombstoneMs > 0 &&
		int64(w.env.Now().Wall-complete) > max(s.Keep.TombstoneMs, tombstoneLagMinMs) {
		c.f.diverge(s, s.end, "the link lagged for longer than the topic keeps deletions, so it may have missed some")
		return false
	}
	return true
}

// tombstoneLagMinMs keeps a topic with a very short retention of deletions from being stopped by ordinary lag.
// No record is compacted sooner than this after it was written.
const tombstoneLagMinMs = 15_000
