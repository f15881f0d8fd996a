package sharegroup

import "trine/internal/core"

// EachAcquired calls fn for each partition here in which a group's members have unacknowledged records. fn must not
// call Shares.
func (s *Shares) EachAcquired(fn func(group string, stream core.StreamID, records int64)) {
	s.mu.Lock()
	defer s.unlock()
	for _, p := range s.parts {
		if p.records != nil {
			if n := p.records.Acquired(); n > 0 {
				fn(p.key.Group, p.stream, n)
			}
		}
	}
}
