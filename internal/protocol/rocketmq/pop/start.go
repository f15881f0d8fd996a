package pop

import "trine/internal/protocol/rocketmq/pop/ledger"

// recordStarts stores where a new group begins in the queues from which a try takes nothing. Otherwise, another node
// would choose the start again, at the end of the queue, and skip the messages that have arrived in between.
func (s *Service) recordStarts(ts []*part) {
	var entries [][]byte
	var counters []*counter
	for _, t := range ts {
		if t.next >= 0 || t.lost != nil || t.outdated || t.take != nil && len(t.take.New) > 0 {
			continue
		}
		s.mu.Lock()
		if d := t.d; !d.recording && d.begin >= 0 && d.epoch <= t.epoch {
			d.recording = true
			seek := ledger.Seek{Key: d.Key, From: -1, Next: d.begin, Epoch: t.epoch}
			entries, counters = append(entries, seek.Encode()), append(counters, d)
		}
		s.mu.Unlock()
	}
	if len(entries) == 0 {
		return
	}
	s.clerk.write(entries, false, func(error) { // after an error, the next try repeats it
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, d := range counters {
			d.recording = false
		}
	})
}

// forgetStart discards the start in memory once the ledger has the group's position, so that it does not apply to a
// later group with the same name. The caller holds Service.mu.
func (d *counter) forgetStart() {
	if d.passedAt < 0 && d.begin < 0 {
		d.passed = 0
	} else if d.passedAt < 0 {
		d.passedAt = d.begin
	}
	d.begin = -1
}
