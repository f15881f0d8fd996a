package sharegroup

import "trine/internal/core"

// A partition reports its skipped records together: soon after the first, and then at most once in each interval.
const (
	skippedDelay    = core.Second
	skippedInterval = core.Minute
)

// scheduleSkippedReport arranges for Config.Skipped to learn of the records that have reached the delivery limit.
func (s *Shares) scheduleSkippedReport(p *part) {
	if p.reportScheduled || !p.records.HasSkipped() {
		return
	}
	p.reportScheduled = true
	s.cfg.Later(max(s.cfg.Now().Mono+skippedDelay, p.nextReport), func() {
		s.mu.Lock()
		defer s.unlock()
		p.reportScheduled, p.nextReport = false, s.cfg.Now().Mono+skippedInterval
		group, stream, skipped := p.key.Group, p.log.Name, p.records.TakeSkipped()
		s.after(func() { s.cfg.Skipped(group, stream, skipped) })
	})
}
