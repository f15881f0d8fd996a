package model

import (
	"errors"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/model/flow"
	"trine/internal/protocol/rabbitmq/topology"
)

// Status is what became of a published message.
type Status uint8

// The statuses.
const (
	Accepted    Status = iota // every queue has stored it, or was deleted meanwhile
	Unroutable                // it matched no queue
	QueueFull                 // a queue rejected it at its length limit
	Unavailable               // a queue is down, read-only or out of disk space; the message may have been stored
)

// Refused reports whether a queue has failed to store the message.
func (s Status) Refused() bool { return s >= QueueFull }

// Outcome is the result of publishing one message.
type Outcome struct {
	Sequence uint64 // numbers the publisher's messages that have an Outcome, from 1
	Tag      uint64 // Message.Tag
	Status   Status
	Queue    *Queue // the first queue that refused the message, if it is known
}

// confirmTracker collects the results of all queues for each message.
type confirmTracker struct {
	entries  []confirmEntry // entries[head] is the oldest message without an Outcome
	head     int
	retired  uint64    // the sequence number before that of entries[head]
	pending  int       // messages without an Outcome
	outcomes []Outcome // not reported yet
	retrier  *retrier  // nil unless Publisher.RetryRefused was called

	onRefusal func(tag uint64, q *Queue) // or nil

	// The highest values of pending in the current and the previous period of windowPeriod messages.
	peak, previousPeak int
}

// windowPeriod is the number of messages after which the estimate of a publisher's window is renewed.
const windowPeriod = 1024

type confirmEntry struct {
	tag    uint64
	queue  *Queue
	left   int32 // queues that have not answered
	status Status
}

// add starts to track a message, and returns its sequence number. An unverified message also waits for verifyRoute.
func (t *confirmTracker) add(m *Message, to *topology.Resolved, unverified bool) uint64 {
	if t.head == len(t.entries) || t.head > 1024 && t.head > len(t.entries)/2 {
		t.entries, t.head = t.entries[:copy(t.entries, t.entries[t.head:])], 0
	}
	e := confirmEntry{tag: m.Tag, left: int32(len(to.Queues) + len(to.Stores))}
	for _, q := range to.Queues {
		if q.Relay {
			e.left--
		}
	}
	if unverified {
		e.left++
	}
	switch {
	case to.Missing:
		e.status = Unavailable
	case !to.Routed():
		e.status = Unroutable
	}
	t.entries = append(t.entries, e)
	t.pending++
	seq := t.retired + uint64(len(t.entries)-t.head)
	if seq%windowPeriod == 0 {
		t.peak, t.previousPeak = 0, t.peak
	}
	t.peak = max(t.peak, t.pending)
	if e.left == 0 {
		t.finish(seq, &e)
	}
	return seq
}

// pipelined reports whether an earlier message is still pending, so that the client does not wait for each one.
func (t *confirmTracker) pipelined(seq uint64) bool { return seq > t.retired+1 }

// windowOpen reports whether the client has recently had more pending messages than now. If not, it may have reached
// its limit, and may send nothing more until it receives an outcome.
func (t *confirmTracker) windowOpen() bool { return t.pending < max(t.peak, t.previousPeak) }

// answer records the result of one queue. A queue that was deleted counts as having stored the message.
func (t *confirmTracker) answer(seq uint64, q *Queue, err error) {
	if t.retrier == nil || !t.retrier.answered(seq, q, err) {
		t.record(seq, q, err)
	}
}

func (t *confirmTracker) entry(seq uint64) *confirmEntry {
	return &t.entries[t.head+int(seq-t.retired-1)]
}

// record is like answer, for a result that is final.
func (t *confirmTracker) record(seq uint64, q *Queue, err error) {
	e := t.entry(seq)
	if err != nil && core.KindOf(err) != core.NotExist && !e.status.Refused() {
		if e.status, e.queue = Unavailable, q; atLengthLimit(err) {
			e.status = QueueFull
		}
	}
	if err != nil && t.onRefusal != nil && (atLengthLimit(err) || err == flow.ErrNoReplica) {
		t.onRefusal(e.tag, q)
	}
	if e.left--; e.left == 0 {
		t.finish(seq, e)
	}
}

func (t *confirmTracker) finish(seq uint64, e *confirmEntry) {
	t.outcomes = append(t.outcomes, Outcome{Sequence: seq, Tag: e.tag, Status: e.status, Queue: e.queue})
	t.pending--
	for t.head < len(t.entries) && t.entries[t.head].left == 0 {
		t.head++
		t.retired++
	}
}

func atLengthLimit(err error) bool {
	var e *core.Error
	return errors.As(err, &e) && e.Kind == core.Full && e.Detail == core.LimitReached
}

// Unconfirmed returns the number of messages that wait for their Outcome.
func (p *Publisher) Unconfirmed() int { return p.confirms.pending }

// ConfirmedThrough returns the highest sequence number up to which every message has an Outcome.
func (p *Publisher) ConfirmedThrough() uint64 { return p.confirms.retired }

func (p *Publisher) reportOutcomes() {
	outcomes := p.confirms.outcomes
	if len(outcomes) == 0 {
		return
	}
	p.confirms.outcomes = nil // OnOutcomes may publish
	confirmed := 0
	for i := range outcomes {
		if !outcomes[i].Status.Refused() {
			confirmed++
		}
	}
	p.confirmed += uint64(confirmed)
	p.refused += uint64(len(outcomes) - confirmed)
	if !p.transactional {
		p.channel.counter.Add(topology.Confirmed, confirmed)
	}
	p.opts.OnOutcomes(outcomes)
	p.confirms.outcomes = outcomes[:0]
}
