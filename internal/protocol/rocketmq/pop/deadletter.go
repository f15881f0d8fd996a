package pop

import (
	"trine/internal/core"
	"trine/internal/protocol/rocketmq/pop/ledger"
)

// DeadLetterMs is how long a message stays invisible while it is moved to the dead-letter topic. It does not depend on
// the consumer's invisible time, which may be shorter than the move. If the move fails, it is retried after this time.
const DeadLetterMs core.Stamp = 30_000

// exhausted returns the due messages that have used up their retries. In an ordered group only the first ones
// count, because a message must not overtake another on its way to the dead-letter topic either.
func (p *pop) exhausted(due []ledger.Hold, sameAttempt bool) (dead []ledger.Hold) {
	if p.purpose != taking || sameAttempt || len(due) == 0 {
		return nil
	}
	retries := p.s.o.Groups.Of(p.group).RetryMax
	for _, h := range due {
		if int(h.Count) >= retries && h.Until != ledger.Behind {
			dead = append(dead, h)
		} else if p.order {
			break
		}
	}
	return dead
}

// deadLetter moves the exhausted messages that a request has taken to the dead-letter topic, and then settles them.
func (s *Service) deadLetter(group string, parts []*part) {
	for _, t := range parts {
		if t.refused {
			continue
		}
		for i := range t.dead {
			m := &t.dead[i]
			held := []ledger.Held{{Offset: core.Offset(m.QueueOffset), At: t.take.At}}
			s.o.Store.DeadLetter(group, t.d.q.Load(), m, DeadLetterTimeout, func(err error) {
				if err != nil {
					s.o.Log.Warn("failed to move message to dead-letter queue; will retry", "group", group, "stream", t.d.q.Load().Name,
						"offset", m.QueueOffset, "err", err)
					return
				}
				s.clerk.Write([][]byte{ledger.Settle(t.d.Key, held)}, nil)
			})
		}
	}
}
