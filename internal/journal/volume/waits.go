package volume

import (
	"slices"
)

// MayHold reports whether any file may be congested. It is much cheaper than Congested.
func (s *Scheduler) MayHold() bool { return s != nil && s.mayHold.Load() }

// Congested reports whether an append to a file should wait for the disk. That is so if the file has a backlog of its own,
// and either the disk is far behind or a flush cannot overtake that backlog. Because files take turns, a file that is
// written at less than its share of the disk's throughput is never congested.
func (s *Scheduler) Congested(name string) bool {
	if !s.MayHold() {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.congested(name)
}

func (s *Scheduler) congested(name string) bool {
	f := s.files[name]
	return f != nil && s.hasBacklog(f) && (f.holds > 0 || s.overLimit())
}

// hasBacklog reports whether a file has more pending bytes than it gathers for one piece. The caller holds mu.
func (s *Scheduler) hasBacklog(f *dirtyFile) bool {
	return f.isQueued && !s.stopped() && f.pending() >= 2*pieceBytes(s.window.bytes)
}

// overLimit reports whether the disk is too far behind the clients. The caller holds mu.
func (s *Scheduler) overLimit() bool {
	limit := s.cfg.BacklogMax
	if s.window.rate > 0 {
		limit = min(limit, max(int64(s.window.rate*backlogTime.Seconds()), backlogMin))
	}
	return s.queued[flushing]+s.queued[live] > limit
}

// AwaitRoom returns once each of the files was found not to be congested.
func (s *Scheduler) AwaitRoom(names []string) {
	if !s.MayHold() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range names {
		for s.congested(name) {
			s.progress.Wait()
		}
	}
}

// Pace sets files to the lowest priority until their next flush, and waits until the disk has nearly caught up with all
// such files. Call it after each write that no client waits for.
func (s *Scheduler) Pace(names ...string) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range names {
		if f := s.files[name]; f != nil {
			f.background = true
			s.requeue(f)
		}
	}
	s.dispatch()
	for s.queued[background] > backgroundBytes+s.limit() && !s.stopped() {
		s.progress.Wait()
	}
}

// drain writes a file's pending bytes ahead of all others, and returns when so few are left that the caller can flush the
// file without building a queue.
func (s *Scheduler) drain(name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.files[name]
	if f == nil {
		return s.err
	}
	f.flushes++
	s.requeue(f)
	s.dispatch()
	// Appends continue meanwhile, and the flush will write them too. The file's priority normally lets the disk overtake
	// them. If it does not, the last round holds the writer.
	for range freeRounds {
		s.drainRound(f)
		if !s.hasBacklog(f) {
			break
		}
	}
	for f.holds++; s.hasBacklog(f); {
		s.drainRound(f)
	}
	f.holds--
	s.drop(f)
	// The pieces in flight may be about to report an error that the flush would miss.
	begun := f.end
	for slices.ContainsFunc(f.inFlight, func(pos int64) bool { return pos < begun }) {
		s.progress.Wait()
	}
	f.flushes--
	s.requeue(f)
	if f.flushes == 0 && f.pending() == 0 && len(f.inFlight) == 0 && s.files[name] == f {
		delete(s.files, name)
	}
	return s.err
}

// drainRound waits until the bytes that a file has now are in flight. The caller holds mu.
func (s *Scheduler) drainRound(f *dirtyFile) {
	for end := f.end; f.isQueued && f.next < end-directBytes && !s.stopped(); {
		s.progress.Wait()
	}
}

// flushUrgent runs a flush that clients wait for, and that writes so many bytes.
func (s *Scheduler) flushUrgent(bytes int64, flush func() error) error {
	s.mu.Lock()
	s.urgent += bytes
	s.dispatch()
	s.mu.Unlock()
	err := flush()
	s.mu.Lock()
	s.urgent -= bytes
	s.mu.Unlock()
	return err
}
