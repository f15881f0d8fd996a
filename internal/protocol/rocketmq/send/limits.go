package send

import (
	"trine/internal/core"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// applyLimits reports whether the tenant of a queue may send a message, and otherwise fails the send. q is the queue that
// the producer has selected, even if the message goes to an internal topic first.
func (s *Session) applyLimits(p pendingSend, q *topology.Queue) (accepted bool) {
	limiter := s.service.Node.Limits
	if !limiter.Active() {
		return true
	}
	stream, now := q.Stream.Load(), s.conn.W.Now().Mono
	if stream == nil {
		return true
	}
	if p.Oneway {
		pause, err := limiter.AdmitUnacknowledged(now, stream.ID, p.bytes)
		if err != nil {
			s.fail(p, err)
		} else if pause > 0 {
			s.pause(now + pause)
		}
		return err == nil
	}
	if err := limiter.CheckWrite(stream.ID); err != nil {
		s.fail(p, err)
		return false
	}
	// A refusal, unlike a pause, does not delay the consumers that share the connection.
	if err := limiter.CheckRate(now, stream.ID); err != nil {
		s.conn.FailTo(p.Ask, wire.SystemBusy, err.Error())
		return false
	}
	limiter.Charge(now, stream.ID, p.bytes)
	return true
}

// pause stops reading from the connection until a given time, or a later one of another call.
func (s *Session) pause(until core.Time) {
	if s.pausedUntil == 0 {
		s.conn.W.Hold(true)
		s.conn.At(until, s.resume)
	}
	s.pausedUntil = max(s.pausedUntil, until)
}

func (s *Session) resume(now core.Now) {
	if now.Mono < s.pausedUntil {
		s.conn.At(s.pausedUntil, s.resume)
		return
	}
	s.pausedUntil = 0
	s.conn.W.Hold(false)
}

// delayedSend has the queue and the time at which a delayed message is due. It is zero for other messages.
type delayedSend struct {
	queue *topology.Queue
	due   core.Stamp
}

// countDelayed counts a stored message against the limit of its queue's tenant until it is due.
func (s *Session) countDelayed(p *pendingSend) {
	if stream := p.delayed.queue.Stream.Load(); stream != nil {
		s.service.Node.Limits.CountDelayed(stream.ID, p.delayed.due, p.bytes)
	}
}
