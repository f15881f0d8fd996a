package session

import (
	"slices"

	"trine/internal/core"
	"trine/internal/front/statemachine"
)

const (
	// publishMax limits the messages of one Publish that are not routed yet.
	publishMax = 1024
	// publishInterval is how often Publish is repeated for messages that wait for unavailable queues.
	publishInterval = core.Second
)

// orphans returns the messages in the outbox that no connection is responsible for.
func (s *session) orphans() []Message {
	for i := range s.outbox { // those of the current connection are last
		if msg := &s.outbox[i]; !msg.Will && msg.Owner == s.owner() {
			return s.outbox[:i]
		}
	}
	return s.outbox
}

func (s *session) outboxState() (state OutboxState) {
	orphans := s.orphans()
	for i := range orphans {
		if msg := &orphans[i]; !msg.Routed() {
			return OutboxUnrouted
		} else if !msg.Will {
			state = OutboxWaiting
		}
	}
	return state
}

// publishOutbox publishes the orphans, and then removes them. It returns when to call it again, or 0.
func (m *Machine) publishOutbox(now core.Now, key Key, s *session, out *effects) core.Time {
	orphans := s.orphans()
	if s.publishing || len(orphans) == 0 {
		return 0
	}
	if now.Mono < s.publishAt && s.outboxState() != OutboxUnrouted {
		return s.publishAt
	}
	n := 0
	for unrouted := 0; n < len(orphans) && unrouted < publishMax; n++ {
		if !orphans[n].Routed() {
			unrouted++
		}
	}
	messages := slices.Clone(orphans[:n])
	s.publishing = true
	out.Ask(statemachine.Ask{Key: string(key), What: Publish{key, messages}, Then: func(now core.Now, answer any, out *effects) {
		s.publishing, s.publishAt = false, now.Mono+publishInterval
		unfinished, isList := answer.(Unfinished)
		if answer != nil && !isList {
			out.Wake(string(key), now.Mono+retryDelay)
		} else if c := s.recordProgress(key, messages, unfinished); len(c.records) > 0 {
			m.write(0, c, out, nil)
		} else {
			m.advance(now, key, out)
		}
	}})
	return 0
}

// recordProgress returns the records for the answer to a Publish.
func (s *session) recordProgress(key Key, messages []Message, unfinished Unfinished) *change {
	c := &change{key: key}
	s.reject(unfinished, c)
	for i := range messages {
		msg := &messages[i]
		if at := s.find(msg.ID); at >= 0 { // it may have been released meanwhile
			msg = &s.outbox[at]
		}
		if len(unfinished) == 0 || unfinished[0].ID != msg.ID {
			c.removeFromOutbox(msg)
			continue
		}
		if p := &unfinished[0]; p.Refused {
			c.removeFromOutbox(msg)
		} else if p.Before != msg.Before || !slices.Equal(p.Queues, msg.Queues) {
			p.Released = msg.Released
			c.put(progressRecord, p.ID, p.fields)
		}
		unfinished = unfinished[1:]
	}
	return c
}
