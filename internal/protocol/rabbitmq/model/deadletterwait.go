package model

import (
	"time"

	"trine/internal/core"
)

// Below core.RemnantVersion, a queue's dead letters are deleted with it. A deletion therefore waits for them, so that a
// client can reject a message and then delete its queue. The wait is limited, because a target may be unavailable.
const (
	deadLetterPollInterval = 10 * time.Millisecond
	deadLetterWaitMax      = 2 * core.Second
)

// deletionDiscardsDeadLetters reports whether the deletion of a queue needs awaitDeadLetters.
func (b *Broker) deletionDiscardsDeadLetters(q *Queue) bool {
	settings := q.Stream.Queue
	return settings != nil && len(settings.ForwardTo) > 0 && b.core.Cluster().Version() < core.RemnantVersion
}

// hasDeadLetters reports whether a queue is forwarding messages. Leaders of older releases set only Forwarding.
func hasDeadLetters(info core.QueueInfo) bool { return info.DeadLettering || info.Forwarding > 0 }

// awaitDeadLetters calls done on the event loop when a queue has no dead letters left, or after deadLetterWaitMax.
func (b *Broker) awaitDeadLetters(q *Queue, done func()) {
	deadline := b.opts.Clock().Mono + deadLetterWaitMax
	var poll func()
	poll = func() {
		b.core.Queue().Inspect(q.Stream.ID, func(info core.QueueInfo, err error) {
			if err != nil || !hasDeadLetters(info) || b.opts.Clock().Mono >= deadline {
				done()
				return
			}
			time.AfterFunc(deadLetterPollInterval, poll)
		})
	}
	poll()
}
