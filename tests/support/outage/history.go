package outage

import (
	"slices"
	"time"
)

// keys is the number of ordering keys. A message's key is its number modulo keys.
const keys = 6

// quietPeriod is how long a flow must work for its interruption to count as ended. It exceeds the 3 s after which a
// RocketMQ send fails.
const quietPeriod = 3500 * time.Millisecond

// message has the times of the events of one message. A time is zero until its event occurs.
type message struct {
	sent, acked, failed time.Time
	received            time.Time // of the first delivery
	position            int       // among the first deliveries of the flow
	deliveries          int
	failure             string
}

// history has the events of one flow.
type history struct {
	messages  map[int]*message
	last      int // the highest number that was sent
	delivered int
	abandoned Abandonment
}

// Abandonment has the last times at which a client's producers and consumers were found to have requests pending on a
// closed connection. A time is zero if that has not happened.
type Abandonment struct{ Producer, Consumer time.Time }

func (h *history) record(at time.Time, event string, number int, detail string) {
	if event == "abandoned" {
		if detail == "producer" {
			h.abandoned.Producer = at
		} else {
			h.abandoned.Consumer = at
		}
		return
	}
	if h.messages == nil {
		h.messages = map[int]*message{}
	}
	m := h.messages[number]
	if m == nil {
		m = &message{}
		h.messages[number] = m
	}
	switch event {
	case "sent":
		m.sent, h.last = at, max(h.last, number)
	case "acked":
		m.acked = at
	case "failed":
		m.failed, m.failure = at, detail
	case "received":
		if m.deliveries++; m.deliveries == 1 {
			h.delivered++
			m.received, m.position = at, h.delivered
		}
	}
}

// flowing reports whether all messages of the last period, except the newest, were acknowledged and delivered within
// limit, and whether there were enough of them to cover every queue and partition.
func (h *history) flowing(now time.Time, limit time.Duration) bool {
	const needed = 24 // the queues of a RocketMQ topic
	count := 0
	for number := h.last; number > 0 && count < needed; number-- {
		m := h.messages[number]
		if m == nil || now.Sub(m.sent) < limit && (m.acked.IsZero() || m.received.IsZero()) && m.failed.IsZero() {
			continue // still in flight
		}
		if m.acked.IsZero() || m.received.IsZero() || m.received.Sub(m.sent) > limit || count == 0 && now.Sub(m.sent) > 2*limit {
			return false
		}
		count++
	}
	return count == needed
}

// Interruption is how long the producers and the consumers of a client waited after a fault.
type Interruption struct {
	// Producer is the time until the last failed send, or the longest wait for an acknowledgment if that is longer.
	Producer time.Duration `json:"producer"`
	// Consumer is the longest delay of an acknowledged message, or the longest time without a delivery.
	Consumer time.Duration `json:"consumer"`

	// These are set if the interruption had not ended, so that the durations are lower bounds.
	ProducerWaiting bool `json:"producer_waiting,omitempty"`
	ConsumerWaiting bool `json:"consumer_waiting,omitempty"`

	FailedSends int    `json:"failed_sends"`
	LastFailure string `json:"last_failure,omitempty"`
}

func (i *Interruption) merge(other Interruption) {
	i.Producer, i.Consumer = max(i.Producer, other.Producer), max(i.Consumer, other.Consumer)
	i.ProducerWaiting, i.ConsumerWaiting = i.ProducerWaiting || other.ProducerWaiting, i.ConsumerWaiting || other.ConsumerWaiting
	i.FailedSends += other.FailedSends
	if other.LastFailure != "" {
		i.LastFailure = other.LastFailure
	}
}

// interruption evaluates the time from fault to end. It ignores the messages that were sent before since.
func (h *history) interruption(since, fault, end time.Time) (result Interruption) {
	// wait returns the part of the time from a send to an event that lies between fault and end.
	wait := func(sent, event time.Time) time.Duration {
		if event.IsZero() || event.After(end) {
			event = end
		}
		return min(event.Sub(sent), event.Sub(fault))
	}
	settled := end.Add(-quietPeriod)
	overdue := func(sent, event time.Time) bool { return sent.Before(settled) && (event.IsZero() || event.After(end)) }
	var acks, deliveries []time.Time
	for number := 1; number <= h.last; number++ {
		m := h.messages[number]
		if m == nil || m.sent.Before(since) || m.sent.After(end) {
			continue
		}
		if !m.failed.IsZero() {
			if m.failed.After(fault) {
				result.merge(Interruption{Producer: wait(fault, m.failed), ProducerWaiting: m.failed.After(settled),
					FailedSends: 1, LastFailure: m.failure})
			}
			continue
		}
		result.merge(Interruption{Producer: wait(m.sent, m.acked), ProducerWaiting: overdue(m.sent, m.acked)})
		if !m.acked.IsZero() {
			result.merge(Interruption{Consumer: wait(m.sent, m.received), ConsumerWaiting: overdue(m.acked, m.received)})
		}
		acks, deliveries = append(acks, m.acked), append(deliveries, m.received)
	}
	result.merge(Interruption{Producer: longestGap(acks, fault, end), Consumer: longestGap(deliveries, fault, end),
		ProducerWaiting: longestGap(acks, settled, end) == quietPeriod, ConsumerWaiting: longestGap(deliveries, settled, end) == quietPeriod})
	return result
}

// longestGap returns the longest time between from and to without an event.
func longestGap(events []time.Time, from, to time.Time) (longest time.Duration) {
	slices.SortFunc(events, time.Time.Compare)
	previous := from
	for _, at := range events {
		if at.After(from) && at.Before(to) {
			longest, previous = max(longest, at.Sub(previous)), at
		}
	}
	return max(longest, to.Sub(previous))
}

// Delivery accounts for the messages of a flow. The lists contain message numbers.
type Delivery struct {
	Acked, Duplicates int
	Unanswered        []int // neither acknowledged nor failed
	Lost              []int // acknowledged, but not delivered
	Reordered         []int // acknowledged, but first delivered before an earlier acknowledged message of the same key
	Unexpected        []int // delivered, but never sent, or sent in an aborted transaction
}

// delivery evaluates the messages that were sent after since.
func (h *history) delivery(since time.Time) (d Delivery) {
	var positions [keys]int
	for number := 1; number <= h.last; number++ {
		m := h.messages[number]
		switch {
		case m == nil || m.sent.Before(since) || !m.failed.IsZero():
			continue
		case m.acked.IsZero():
			d.Unanswered = append(d.Unanswered, number)
			continue
		case m.deliveries == 0:
			d.Lost = append(d.Lost, number)
		case m.position < positions[number%keys]:
			d.Reordered = append(d.Reordered, number)
		default:
			positions[number%keys] = m.position
		}
		d.Acked++
		d.Duplicates += max(0, m.deliveries-1)
	}
	for number, m := range h.messages {
		if m.sent.IsZero() && m.deliveries > 0 {
			d.Unexpected = append(d.Unexpected, number)
		}
	}
	return d
}
