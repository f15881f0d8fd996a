package journal

import (
	"slices"

	"trine/internal/core"
)

const (
	streamsAStep = 256  // that one step looks at
	roundMs      = 5000 // from one look at a stream to the next
)

// tend looks at the next streams in turn, until one needed something.
func (j *Journal) tend(now core.Stamp) (did bool, err error) {
	if len(j.round) == 0 {
		j.beginRound(now)
	}
	round, n := j.round, min(len(j.round), streamsAStep)
	j.round = round[n:]
	for i, id := range round[:n] {
		for _, f := range []func(*stream) (bool, error){
			func(s *stream) (bool, error) { return j.rollAged(s, now) },
			func(s *stream) (bool, error) { return j.retain(s, now) },
			j.vacate,
			func(s *stream) (bool, error) { return reclaimer{j}.roll(s, now) },
			func(s *stream) (bool, error) { return j.takeEarly(s, now) },
			func(s *stream) (bool, error) { j.schedule(s); return false, nil },
		} {
			j.mu.Lock()
			s := j.streams[id]
			j.mu.Unlock()
			if s == nil {
				continue
			}
			d, err := f(s)
			if err != nil {
				return true, err
			}
			did = did || d
		}
		if did {
			j.round = round[i+1:]
			return true, nil
		}
	}
	return n > 0, nil
}

// beginRound lists the streams for tend, if a round is due. Only the cleaner uses the list, so it needs no lock.
func (j *Journal) beginRound(now core.Stamp) {
	j.mu.Lock()
	if since := now - j.roundAt; since >= 0 && since < roundMs {
		j.mu.Unlock()
		return
	}
	j.roundAt = now
	if since := now - j.soundAt; since < 0 || since >= soundMs {
		j.soundRound, j.soundAt, j.tables = j.soundRound+1, now, frameTables{}
	}
	count := len(j.streams)
	j.mu.Unlock()
	j.round = make([]core.StreamID, 0, count)
	j.scanStreams(func(s *stream) {
		if s.known && !s.removed && len(s.parts) > 0 {
			j.round = append(j.round, s.id)
		}
	})
	slices.Sort(j.round)
}

// schedule passes a stream to the stages that delete and rewrite segments.
func (j *Journal) schedule(s *stream) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if !slices.ContainsFunc(s.parts, func(p part) bool { return p.closedSegment() }) {
		return
	}
	if s.reclaim != nil {
		j.cleaner.reclaimed.push(s)
	}
	if s.reclaim != nil || s.keep != nil && s.keep.Compact {
		j.cleaner.rewrites.push(s)
	}
}

// retain gives up the oldest parts by age and size, as the stream's rules say. Only
// whole parts below the checkpoint go; the new start is flushed before they do.
func (j *Journal) retain(s *stream, now core.Stamp) (bool, error) {
	clock := j.ageClock(now)
	j.mu.Lock()
	start, bySize := s.expired(clock)
	current, unconfirmed := s.start, s.unconfirmed
	j.mu.Unlock()
	if start <= current || unconfirmed && !j.Cramped() { // Without space the node could never rejoin.
		return false, nil
	}
	if start > bySize && j.opt.Aged != nil && !j.Cramped() {
		j.opt.Aged(s.id, start)
		start = bySize
	}
	if start == current {
		return false, nil
	}
	if err := j.noteStart(s.id, start); err != nil {
		return true, err
	}
	if j.opt.Began != nil {
		j.opt.Began(s.id, start)
	}
	return true, nil
}

// vacateBytes is what an open segment must have to be given up before it is full: less is not
// worth a new file.
const vacateBytes = 1 << 20

// vacate gives up the open segment of a stream where nobody wants any more of it: a stream that
// was purged may get no next entry for long.
func (j *Journal) vacate(s *stream) (bool, error) {
	if j.vacant(s, false) == nil {
		return false, nil
	}
	j.shape.lock(s.id) // who appends next, and finds no open segment, waits until this is noted
	defer j.shape.unlock(s.id)
	old := j.vacant(s, true)
	if old == nil {
		return false, nil
	}
	err := j.replaceParts(s, []part{*old}, part{})
	if err != nil {
		j.mu.Lock()
		for i := range s.parts {
			if p := &s.parts[i]; p.kind == inSegment && p.file == old.file {
				p.flags |= partOpen
			}
		}
		j.mu.Unlock()
	}
	return true, err
}

// vacant copies the open segment where nobody wants any more of it, and ends it if it is to be
// given up.
func (j *Journal) vacant(s *stream, end bool) *part {
	j.mu.Lock()
	defer j.mu.Unlock()
	p := s.open(false)
	if p == nil || s.writing || p.last > s.cp.Index || p.next > s.start ||
		p.bytes() < min(vacateBytes, j.segmentBytes(s)/4) {
		return nil
	}
	if end {
		p.flags &^= partOpen
	}
	old := *p
	return &old
}

// noteStart notes where a stream begins from now on.
func (j *Journal) noteStart(id core.StreamID, start core.Offset) error {
	j.ownMu.Lock()
	defer j.ownMu.Unlock()
	j.own.Reset()
	j.own.Add(Head{Stream: id, Kind: NoteTrim, Base: start}, nil)
	return j.commit(&j.own)
}

// expired returns where the stream should start by all its rules, and by its size limit alone. Call it with
// mu held.
func (s *stream) expired(now core.Now) (start, bySize core.Offset) {
	k := s.keep
	if k == nil || k.MsMax <= 0 && k.BytesMax <= 0 {
		return s.start, s.start
	}
	total := int64(0)
	for i := range s.parts {
		total += s.parts[i].bytes()
	}
	start, bySize = s.start, s.start
	cutoff := now.RetentionCutoff(k.MsMax)
	for i := range s.parts {
		p := &s.parts[i]
		if p.last > s.cp.Index || p.flags&partOpen != 0 {
			break
		}
		old := k.MsMax > 0 && p.stamp >= 0 && p.stamp < cutoff
		large := k.BytesMax > 0 && total-p.bytes() >= k.BytesMax
		total -= p.bytes()
		if large {
			bySize = max(bySize, p.next)
		}
		if old || large {
			start = max(start, p.next)
		} else if p.next > start && p.dated(now) {
			break // a part without usable timestamps is deleted with the next one that expires
		}
	}
	return start, bySize
}
