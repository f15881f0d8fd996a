package transaction

import "trine/internal/core"

// The half topic and the op topic have no age limit, because that would delete open transactions. The checker trims them
// instead, up to the oldest open transaction at most.
const (
	trimInterval = 10 * core.Minute
	// opMarginMs is how much longer ops are kept than half messages. A half message whose op is gone would look open.
	opMarginMs = 3_600_000
)

// halvesExpire reports whether the half topic has an age limit, as it does before core.SafeDefaultsVersion.
func (c *checker) halvesExpire() bool {
	stream := c.halfQueue.Stream.Load()
	return stream != nil && stream.Keep.MsMax > 0
}

// trimIfDue deletes the old messages of the transactions that have ended.
func (s *Service) trimIfDue(c *checker, now core.Now) {
	s.mu.Lock()
	if now.Mono < c.nextTrim || c.opQueue == nil || c.nextHalf < c.restored.nextHalf || c.halvesExpire() {
		s.mu.Unlock()
		return
	}
	c.nextTrim = now.Mono + trimInterval
	firstHalf, firstOp := c.firstNeeded()
	halves, ops := c.halfQueue.Stream.Load(), c.opQueue.Stream.Load()
	s.mu.Unlock()
	keepMs := s.Node.View.Group(c.broker).Settings.InternalKeepMs()
	s.trim(halves, firstHalf, now.RetentionCutoff(keepMs), func() {
		s.trim(ops, firstOp, now.RetentionCutoff(keepMs+opMarginMs), func() {})
	})
}

// firstNeeded returns the first half message that may be open, and the first op that can refer to that message or a later
// one. The caller holds Service.mu.
func (c *checker) firstNeeded() (half, op core.Offset) {
	half, op = c.nextHalf, c.firstUnmatchedOp()
	for at, t := range c.open {
		half, op = min(half, at), min(op, t.firstOp)
	}
	return half, op
}

// trim deletes the messages that are both below an offset and older than cutoff, and then calls next. After an error, it
// does nothing further, and the next interval repeats it.
func (s *Service) trim(stream *core.Stream, below core.Offset, cutoff core.Stamp, next func()) {
	if stream == nil || cutoff <= 0 {
		return
	}
	log := s.Node.Core.Log()
	log.Find(core.Find{Stream: stream.ID, Kind: core.FindStamp, Stamp: cutoff}, func(recent core.Found, err error) {
		if recent.Offset >= 0 {
			below = min(below, recent.Offset)
		}
		if err != nil || below <= 0 {
			return
		}
		log.Trim(core.Trim{Stream: stream.ID, Before: below}, func(_ core.Offset, err error) {
			if err == nil {
				next()
			}
		})
	})
}
