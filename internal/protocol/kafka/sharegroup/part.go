package sharegroup

import (
	"math"
	"slices"

	"trine/internal/core"
	"trine/internal/front/position"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/sharegroup/inflight"
	"trine/internal/protocol/kafka/sharegroup/store"
	"trine/internal/service/tier"
)

// part is one partition as one group reads it.
type part struct {
	key    store.Key
	stream core.StreamID
	epoch  core.Epoch
	log    *core.Stream // as it was in epoch
	over   bool         // it is not in Shares.parts any more

	records *inflight.Partition // nil until it is known what was stored
	stored  store.State         // as it was opened; Version is that of the last write
	since   core.Time           // the last question to the store began then
	wait    core.Time           // before it is repeated
	saving  bool
	acks    []acknowledged

	trustedUntil core.Time // see verify
	verifying    bool
	storeAbsent  bool // the last verification got no response

	waiting  []*fetch    // for something to acquire
	reading  bool        // a fetch reads what may be acquired next
	watching bool        // a read waits for new records
	end      core.Offset // of the log, when it was last looked at
	size     int         // bytes of a record, on average
	tickAt   core.Time   // when locks are looked at; 0: nobody has any

	reportScheduled bool // see scheduleSkippedReport
	nextReport      core.Time
}

// acknowledged is a member that waits until its acknowledgements are stored.
type acknowledged struct {
	change uint64
	since  core.Time
	done   func(Code)
}

// part returns a partition of a group, opened if it is not yet.
func (s *Shares) part(key store.Key, stream *core.Stream) *part {
	if p := s.parts[key]; p != nil {
		return p
	}
	p := &part{key: key, stream: stream.ID, epoch: stream.Epoch, log: stream, size: 1 << 10, end: math.MaxInt64}
	s.parts[key] = p
	s.byStream[p.stream] = append(s.byStream[p.stream], p)
	s.byGroup[key.Group] = append(s.byGroup[key.Group], p)
	p.since = s.cfg.Now().Mono
	s.open(p)
	return p
}

// open asks for what was stored. If the log was truncated since then, the state loses the same records.
func (s *Shares) open(p *part) {
	q := &store.Question{Op: store.Open, Key: p.key, State: store.State{Leader: p.epoch}}
	if !p.log.TruncatedSince(0) {
		s.load(p, q)
		return
	}
	s.cfg.Store(&store.Question{Op: store.Read, Key: p.key}, func(a store.Answer) {
		epoch := a.Leader
		if a.Fault != store.OK {
			epoch = p.epoch
		}
		position.Resolve(s.cfg.Log(), p.log, math.MaxInt64, epoch, func(end core.Offset, err error) {
			s.mu.Lock()
			defer s.unlock()
			switch {
			case p.over:
			case err != nil || a.Fault == store.Elsewhere:
				s.again(p, func() { s.open(p) })
			default:
				q.Start, q.TruncatedIn = end, p.log.History().Epoch
				s.load(p, q)
			}
		})
	})
}

// load passes an Open question to the store, and begins to serve from its answer.
func (s *Shares) load(p *part, q *store.Question) {
	s.cfg.Store(q, func(a store.Answer) {
		s.mu.Lock()
		defer s.unlock()
		switch {
		case p.over:
		case a.Fault == store.Elsewhere:
			s.again(p, func() {
				if p.records == nil {
					s.open(p)
				}
			})
		case a.Fault == store.StaleLeader:
			s.fail(p, errcode.NotLeaderForPartition)
		case a.Fault != store.OK:
			s.fail(p, errcode.UnknownServerError)
		case a.Start == store.NoStart:
			p.stored = a.State
			s.begin(p)
		default:
			p.stored = a.State
			s.opened(p, a.Start, a.Known)
		}
	})
}

// again repeats something about the store soon; who waits for too long is told.
func (s *Shares) again(p *part, do func()) {
	now := s.cfg.Now().Mono
	if now-p.since > patience {
		for _, f := range p.waiting {
			f.fail(p, errcode.KafkaStorageError) // the Java consumer throws after COORDINATOR_NOT_AVAILABLE
			s.finish(f)
		}
	}
	left := p.acks[:0]
	for _, a := range p.acks {
		if now-a.since <= patience {
			left = append(left, a)
			continue
		}
		s.after(func() { a.done(errcode.CoordinatorNotAvailable) })
	}
	clear(p.acks[len(left):])
	p.acks = left
	p.wait = min(max(2*p.wait, retryFirst), retryMost)
	s.cfg.Later(now+p.wait, func() {
		s.mu.Lock()
		defer s.unlock()
		if !p.over {
			do()
		}
	})
}

// begin finds where a group begins that has not read the partition.
func (s *Shares) begin(p *part) {
	reset := s.cfg.Group(p.key.Group).Reset
	find := core.Find{Stream: p.stream, Kind: core.FindEnd, Here: true}
	switch {
	case reset.Earliest:
		find.Kind = core.FindStart
	case reset.Ago != 0:
		find.Kind, find.Stamp = core.FindStamp, s.cfg.Now().Wall-reset.Ago
	}
	s.findStart(p, find)
}

// findStart opens a partition at the result of a lookup. It waits for the bucket, because an error would end the
// fetches of the group's other partitions too.
func (s *Shares) findStart(p *part, find core.Find) {
	s.cfg.Log().Find(find, func(at core.Found, err error) {
		s.mu.Lock()
		defer s.unlock()
		switch {
		case p.over:
		case tier.IsUnavailable(err) && s.groups[p.key.Group] > 0:
			s.cfg.Later(s.cfg.Now().Mono+retryMost, func() { s.findStart(p, find) })
		case err != nil:
			s.fail(p, codeOf(err))
		case at.Offset < 0 && find.Kind == core.FindStamp: // nothing is so new
			find.Kind = core.FindEnd
			s.findStart(p, find)
		default:
			s.opened(p, at.Offset, nil)
		}
	})
}

// opened begins to serve. A group's first start is stored before anybody gets a record: else the next leader would
// begin where the log ends then.
func (s *Shares) opened(p *part, start core.Offset, known []inflight.Range) {
	p.wait = 0
	p.records = inflight.New(s.cfg.Group(p.key.Group).Limits, start, known)
	if p.stored.Start == store.NoStart {
		p.records.Touch()
		s.save(p)
		return
	}
	s.wake(p)
	s.forget(p) // the last session may have ended meanwhile
}

func (p *part) ready() bool {
	return !p.over && !p.verifying && p.records != nil && p.stored.Start != store.NoStart
}

// save has the state stored, one version after the other.
func (s *Shares) save(p *part) {
	if p.over || p.saving || p.records == nil || !p.records.Unsaved() {
		return
	}
	s.scheduleSkippedReport(p)
	p.saving = true
	p.stored.Version++
	q := &store.Question{Op: store.Write, Key: p.key, State: p.stored}
	var change uint64
	q.Start, q.Complete, q.Known, change = p.records.State()
	p.since = s.cfg.Now().Mono
	s.cfg.Store(q, func(a store.Answer) {
		s.mu.Lock()
		defer s.unlock()
		if p.over {
			return
		}
		p.saving = false
		switch a.Fault {
		case store.OK:
			p.wait, p.stored.Start = 0, q.Start
			p.records.Saved(change)
			s.saved(p, change)
		case store.Elsewhere:
			s.again(p, func() { s.save(p) })
		default: // another leads, or the group began anew
			s.fail(p, errcode.NotLeaderForPartition)
		}
	})
}

// saved answers who waited for a version, and goes on.
func (s *Shares) saved(p *part, change uint64) {
	n := 0
	for n < len(p.acks) && p.acks[n].change <= change {
		done := p.acks[n].done
		s.after(func() { done(errcode.None) })
		n++
	}
	p.acks = p.acks[n:]
	s.moved(p)
	s.forget(p)
}

// moved follows from a change of who has what.
func (s *Shares) moved(p *part) {
	s.save(p)
	s.wake(p)
}

// fail ends a partition here: who waits is told why, and the next fetch opens it anew.
func (s *Shares) fail(p *part, code Code) {
	if p.over {
		return
	}
	p.over = true
	delete(s.parts, p.key)
	drop(s.byStream, p.stream, p)
	drop(s.byGroup, p.key.Group, p)
	for _, a := range p.acks {
		s.after(func() { a.done(code) })
	}
	for _, f := range p.waiting {
		f.fail(p, code)
		s.finish(f)
	}
	p.acks, p.waiting = nil, nil
}

// drop takes a partition out of a list.
func drop[K comparable](lists map[K][]*part, k K, p *part) {
	if lists[k] = slices.DeleteFunc(lists[k], func(o *part) bool { return o == p }); len(lists[k]) == 0 {
		delete(lists, k)
	}
}

// forget ends a partition that no session of its group can need, once everything is stored.
func (s *Shares) forget(p *part) {
	if s.groups[p.key.Group] == 0 && !p.over && !p.saving && p.records != nil && !p.records.Unsaved() {
		s.fail(p, errcode.NotLeaderForPartition)
	}
}

// tick sees to it that locks are looked at when the next of them expires.
func (s *Shares) tick(p *part) {
	if p.over || p.records == nil {
		return
	}
	now := s.cfg.Now().Mono
	p.exemptIfStalled(now)
	expiry := p.records.Expire(now)
	at := min(expiry, now+stallMin)
	if expiry == math.MaxInt64 || p.tickAt != 0 && p.tickAt <= at {
		return
	}
	p.tickAt = at
	s.cfg.Later(at, func() {
		s.mu.Lock()
		defer s.unlock()
		if p.tickAt != at || p.over {
			return
		}
		p.exemptIfStalled(s.cfg.Now().Mono)
		p.tickAt = 0
		s.tick(p)
		s.moved(p)
	})
}

// codeOf returns the code for an error of the log.
func codeOf(err error) Code {
	switch core.KindOf(err) {
	case core.NotExist:
		return errcode.UnknownTopicOrPartition
	case core.Full, core.Invalid:
		return errcode.KafkaStorageError
	}
	return errcode.NotLeaderForPartition
}
