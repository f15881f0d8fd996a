package session

import (
	"trine/internal/core"
	"trine/internal/front/statemachine"
)

// retryDelay is the time before the leader repeats a step that has failed.
const retryDelay = 100 * core.Millisecond

// remaining returns the milliseconds that are left of an interval that began when the session went offline.
func (h *header) remaining(now core.Now, seconds uint32) int64 {
	return now.Remaining(h.Since, int64(seconds)*1000)
}

// expired reports whether an offline session has reached its end.
func (h *header) expired(now core.Now) bool {
	return h.Expiry == 0 || h.Expiry != NeverExpires && h.Since != 0 && h.remaining(now, h.Expiry) == 0
}

// disconnect adds the records that take a session offline now, with the given header and will.
func (s *session) disconnect(now core.Now, h header, will *Message, c *change) {
	h.Owner, h.Since = Owner{}, now.Wall
	if !s.settle(now, &h, will, c) {
		c.put(headerRecord, 0, h.fields)
	}
}

// settle adds the records for what is due in an offline session with the given header and will. It moves the will to
// the outbox, and deletes a session that has expired once its queue is gone. It reports whether it has done the latter.
func (s *session) settle(now core.Now, h *header, will *Message, c *change) (deleted bool) {
	expired := h == nil || h.expired(now)
	if will != nil && (expired || will.Delay == 0 || h.remaining(now, will.Delay) == 0) {
		c.put(willRecord, 0, nil)
		c.put(outboxRecord, will.ID, will.fields)
	}
	if !expired || h != nil && h.Durable && !s.discarded {
		return false
	}
	if s.header != nil {
		c.put(headerRecord, 0, nil)
	}
	for _, d := range s.delivered {
		c.put(deliveredRecord, d.id(), nil)
	}
	return true
}

// advance starts the leader's next step for a session, or sets the timer for it. No write for the key may be pending.
func (m *Machine) advance(now core.Now, key Key, out *effects) {
	s, c := m.session(key), &change{key: key}
	switch owner := s.owner(); {
	case s.revoked && (owner != Owner{} || s.will != nil || s.header.Expiry != 0):
		h := *s.header
		if h.Expiry = 0; s.will != nil {
			c.put(willRecord, 0, nil)
		}
		s.disconnect(now, h, nil, c)
	case owner != Owner{} && !m.nodes[owner.Node]:
		m.awaitFailure(owner.Node, out)
	case owner != Owner{} || s.header != nil && (s.header.Since == 0 || now.Clamp(s.header.Since) < s.header.Since):
		s.disconnect(now, *s.header, s.will, c)
	default:
		s.settle(now, s.header, s.will, c)
	}
	if len(c.records) > 0 {
		m.write(0, c, out, nil)
		return
	}
	wake := earlier(m.publishOutbox(now, key, s, out), m.expireDelivered(now, key, s, out))
	if h := s.header; h != nil && h.Owner == (Owner{}) {
		if h.expired(now) {
			m.discard(key, s, out)
		} else {
			wake = earlier(wake, s.nextDeadline(now))
		}
	}
	out.Wake(string(key), wake)
}

// earlier returns the earlier of two times, where 0 means never.
func earlier(a, b core.Time) core.Time {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}

// nextDeadline returns when the will of an offline session is due or the session expires, or 0 for never.
func (s *session) nextDeadline(now core.Now) core.Time {
	seconds := s.header.Expiry
	if s.will != nil {
		seconds = min(seconds, s.will.Delay)
	}
	if seconds == NeverExpires {
		return 0
	}
	return now.After(s.header.remaining(now, seconds))
}

// awaitFailure arranges for the sessions of a node to be disconnected when it fails.
func (m *Machine) awaitFailure(node Node, out *effects) {
	if _, known := m.nodes[node]; known {
		return
	}
	m.nodes[node] = false
	out.Ask(statemachine.Ask{What: AwaitFailure{node}, Then: func(now core.Now, _ any, out *effects) {
		m.nodes[node] = true
		for key, s := range m.sessions {
			if s.owner().Node == node {
				out.Wake(string(key), now.Mono) // a timer waits for the session's pending write
			}
		}
	}})
}

func (m *Machine) revoke(now core.Now, vhost string, out *effects) {
	for key, s := range m.sessions {
		if own, _ := key.Split(); own == vhost && s.header != nil {
			s.revoked = true
			out.Wake(string(key), now.Mono)
		}
	}
}

// expireDelivered removes the IDs of delivered messages once no repetition can be in the session's queue. One check is
// not enough, because a repetition may be about to reach a queue that was unavailable. It returns when to call it again.
func (m *Machine) expireDelivered(now core.Now, key Key, s *session, out *effects) core.Time {
	n := len(s.delivered)
	if n == 0 || s.checking {
		return 0
	}
	last := s.delivered[n-1].Added
	if at := max(now.After(now.Remaining(last, int64(DeliveredAge))), s.checkAt); now.Mono < at {
		return at
	}
	s.checking = true
	out.Ask(statemachine.Ask{Key: string(key), What: CheckEmpty{key}, Then: func(now core.Now, err any, out *effects) {
		s.checking = false
		switch n := len(s.delivered); {
		case n == 0 || s.delivered[n-1].Added != last:
		case err != nil: // the pause doubles, because an offline session can keep its messages for a long time
			s.foundEmpty, s.checkAt = false, now.After(int64(now.Wall-last-now.SkippedSince(last)))
		case !s.foundEmpty:
			s.foundEmpty, s.checkAt = true, now.After(int64(DeliveredAge))
		default:
			c := &change{key: key}
			for _, d := range s.delivered {
				c.put(deliveredRecord, d.id(), nil)
			}
			m.write(0, c, out, nil)
			return
		}
		m.advance(now, key, out)
	}})
	return 0
}

// discard deletes the queue and the shared subscriptions of a session that has expired.
func (m *Machine) discard(key Key, s *session, out *effects) {
	if s.discarding {
		return
	}
	s.discarding = true
	out.Ask(statemachine.Ask{Key: string(key), What: Discard{key}, Then: func(now core.Now, err any, out *effects) {
		if s.discarding, s.discarded = false, err == nil; err != nil {
			out.Wake(string(key), now.Mono+retryDelay)
		} else {
			m.advance(now, key, out)
		}
	}})
}
