package pop

import (
	"slices"

	"trine/internal/core"
	"trine/internal/front/interop/convert"
	"trine/internal/util/memory"
)

const (
	// tryMemory is the use for which a try reserves. A try ends only when its entry has been read from the ledger, and
	// memory.Responses could hold back that read.
	tryMemory = memory.Forwarding
	// keptBytesMax limits the batches that a try keeps from all its queues, apart from those of one queue.
	keptBytesMax = 1 << 20
	repeatsMax   = 16
	// A try continues without the queues that have not responded within readPatience. It also waits for some ticks, so
	// that a pause of the whole process does not count.
	readPatience = core.Second
	readTicksMin = 3
)

// pendingRead collects the results of a try's reads. Service.mu guards it while it is in Service.reads.
type pendingRead struct {
	pop      *pop
	parts    []*part
	results  []core.ReadAnswer
	left     int // parts without a result
	received int // bytes
	kept     int // of those; they count as tryMemory
	began    core.Time
	ticks    int
}

func (p *pop) beginRead(parts []*part) *pendingRead {
	r := &pendingRead{pop: p, parts: parts, results: make([]core.ReadAnswer, len(parts)), left: len(parts), began: p.c.W.Now().Mono}
	p.s.mu.Lock()
	defer p.s.mu.Unlock()
	p.s.reads[r] = true
	return r
}

// receive stores the result of one part, and reports whether the caller must call finish.
func (r *pendingRead) receive(i int, result *core.ReadAnswer) bool {
	s := r.pop.s
	s.mu.Lock()
	defer s.mu.Unlock()
	r.parts[i].d.unresponsive = r.parts[i].d.unresponsive && result.Err != nil
	if !s.reads[r] {
		return false
	}
	r.results[i], r.parts[i].answered = *result, true
	r.received += convert.Size(*result)
	kept := r.received
	if kept > keptBytesMax {
		kept = r.dropExcess()
	}
	s.o.Account.Add(tryMemory, kept-r.kept)
	r.kept, r.left = kept, r.left-1
	if r.left == 0 {
		delete(s.reads, r)
	}
	return r.left == 0
}

// dropExcess discards the batches of the last parts, which have the lowest priority. It returns the size of the rest.
func (r *pendingRead) dropExcess() (kept int) {
	for i := range r.results {
		if result := &r.results[i]; kept >= keptBytesMax && len(result.Batches) > 0 {
			result.Batches, r.parts[i].dropped = nil, true
		}
		kept += convert.Size(r.results[i])
	}
	return kept
}

// repeatsForDropped reports whether a try without messages must be repeated, even after the polling time, because the
// discarded batches may match its filter. The caller holds Service.mu.
func (p *pop) repeatsForDropped() bool {
	if !slices.ContainsFunc(p.parts, func(t *part) bool { return t.dropped }) {
		return false
	}
	p.repeats++
	return p.repeats <= repeatsMax
}

// overdue reports whether the try should continue without the missing results.
func (r *pendingRead) overdue(now core.Time) bool {
	if r.left == len(r.parts) || r.kept == 0 && !r.pop.waits {
		return false
	}
	for _, t := range r.parts {
		if !t.answered && !t.d.unresponsive {
			return now-r.began >= readPatience && r.ticks >= readTicksMin
		}
	}
	return true
}

// endOverdueReads keeps a queue that does not respond from delaying the messages of the others.
func (s *Service) endOverdueReads(now core.Time) {
	var overdue []*pendingRead
	s.mu.Lock()
	for r := range s.reads {
		r.ticks++
		if !r.overdue(now) {
			continue
		}
		delete(s.reads, r)
		overdue = append(overdue, r)
		for _, t := range r.parts {
			t.d.unresponsive = t.d.unresponsive || !t.answered
		}
	}
	s.mu.Unlock()
	for _, r := range overdue {
		r.finish()
	}
}

// finish continues the try once there is memory for its response.
func (r *pendingRead) finish() {
	p, account, results := r.pop, r.pop.s.o.Account, r.results
	r.results = nil // an unanswered read must not keep them in memory
	account.Add(tryMemory, -r.kept)
	crowded := func(use memory.Use) bool { return account.Used(use) > 2*int64(account.Limit(use)) }
	cost := convert.Cost(p.s.o.Bytes, results...)
	if cost > memory.Small && (crowded(tryMemory) || crowded(memory.Responses)) {
		for i := range results { // the queues count as stalled, and are read again in a moment
			results[i].Batches, r.parts[i].dropped = nil, false
		}
		cost = 0
	}
	reserved, ok := account.TryReserve(tryMemory, cost)
	if ok {
		p.found(r.parts, results, reserved)
		return
	}
	account.Add(tryMemory, r.kept)
	account.Wait(tryMemory, cost, cost, func(reserved memory.Reservation) {
		account.Add(tryMemory, -r.kept)
		p.found(r.parts, results, reserved)
	})
}
