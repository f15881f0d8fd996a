package migration

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"trine/internal/protocol/rabbitmq/client"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/links"
	"trine/internal/util/english"
	"trine/internal/util/uptime"
)

// counters is the number of queues that are counted at a time.
const counters = 16

// quorumCountTimeout is how long RabbitMQ waits for the leader of a quorum queue before it reports zero messages.
const quorumCountTimeout = 250 * time.Millisecond

// queueCount is the state of a queue on the source.
type queueCount struct {
	ready     int64
	consumers int64 // other than the link
}

// count returns the state of the queues that can be linked. Unlike the statistics, AMQP returns current numbers.
func (r *runner) count(ctx context.Context, s *snapshot) (map[string]queueCount, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	counts, slots := map[string]queueCount{}, make(chan struct{}, counters)
	var mu sync.Mutex
	var running sync.WaitGroup
	for name, q := range s.queues {
		if q.excluded != "" || ctx.Err() != nil {
			continue
		}
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			count, err := r.countQueue(ctx, name, q)
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				counts[name] = count
			} else if !isDeleted(err) {
				cancel(fmt.Errorf("failed to count the messages in queue %q on the source: %w", name, err))
			}
		})
	}
	running.Wait()
	return counts, context.Cause(ctx)
}

func (r *runner) countQueue(ctx context.Context, name string, q *sourceQueue) (queueCount, error) {
	mover := r.view().movers[name]
	wasConsuming := mover != nil && mover.consuming.Load()
	began := uptime.Now()
	reply, err := r.remote.call(ctx, &wire.QueueDeclare{Queue: name, Passive: true})
	if err != nil {
		return queueCount{}, err
	}
	declared := reply.(*wire.QueueDeclareOk)
	count := queueCount{int64(declared.Messages), int64(declared.Consumers)}
	if q.kind == topology.Quorum && count == (queueCount{}) && uptime.Since(began) >= quorumCountTimeout {
		count.ready = max(q.messages, 0)
	}
	if wasConsuming || mover != nil && mover.consuming.Load() {
		count.consumers = max(count.consumers-1, 0)
	}
	return count, nil
}

// isDeleted reports whether err means that a queue does not exist. The same code is used when its node is down.
func isDeleted(err error) bool {
	return client.IsCode(err, wire.NotFound) && strings.Contains(err.Error(), "no queue '")
}

// drainProgress is what the runner's loop remembers between its checks of the source.
type drainProgress struct {
	wasEmpty bool
	moved    int64                 // view.moved at the last check
	targets  map[*queueMover]int64 // for a forced cutover: how many messages each mover must have moved
}

// advanceCutover completes a cutover when two checks in a row have found the source empty, and nothing has moved in
// between. One check could miss a message that is being dead-lettered or delivered.
func (r *runner) advanceCutover(ctx context.Context, p *drainProgress) {
	v := r.view()
	if v.state.Phase != phaseDraining || v.state.Paused {
		p.wasEmpty, p.targets = false, nil
		return
	}
	var remaining string
	if counts, err := r.count(ctx, v.snapshot); err != nil {
		remaining = err.Error()
	} else if v.state.Forced {
		remaining = p.remainingForcedWork(v, counts)
	} else {
		remaining = remainingWork(v, counts)
	}
	r.publish(func(v *view) { v.remaining = remaining })
	moved := v.moved()
	if remaining == "" && p.wasEmpty && (v.state.Forced || moved == p.moved) {
		_ = r.setPhase(ctx, phaseDraining, links.PhaseComplete, v.state.Forced) // the next check tries again
	}
	p.wasEmpty, p.moved = remaining == "", moved
}

// remainingWork returns what keeps the source from being empty, or "".
func remainingWork(v *view, counts map[string]queueCount) string {
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		mover, left, consumers := v.movers[name], counts[name].ready, counts[name].consumers
		if mover != nil {
			left += mover.run.Status().Pending
		}
		switch uncounted := v.snapshot.queues[name].uncounted(); {
		case left > 0:
			return describeBacklog(name, left, mover)
		case uncounted != "":
			return fmt.Sprintf("queue %q %s", name, uncounted)
		case consumers > 0:
			return fmt.Sprintf("queue %q has %s on the source", name, english.Count(consumers, "consumer"))
		case v.snapshot.queues[name].messages > 0: // AMQP does not count unacknowledged messages
			return fmt.Sprintf("the source's statistics show %s in queue %q, which a client may not have acknowledged",
				english.Count(v.snapshot.queues[name].messages, "message"), name)
		}
	}
	return ""
}

// remainingForcedWork is remainingWork for a forced cutover. Clients may keep publishing, so it waits only for as many messages
// as were ready at its first check.
func (p *drainProgress) remainingForcedWork(v *view, counts map[string]queueCount) (remaining string) {
	if p.targets == nil {
		p.targets = map[*queueMover]int64{}
	}
	for _, name := range slices.Sorted(maps.Keys(v.movers)) {
		if q := v.snapshot.queues[name]; q != nil && q.outage() != "" {
			remaining = cmp.Or(remaining, fmt.Sprintf("queue %q %s", name, q.outage()))
			continue
		}
		mover := v.movers[name]
		status := mover.run.Status()
		left := counts[name].ready + status.Pending
		if _, ok := p.targets[mover]; !ok || left == 0 {
			p.targets[mover] = status.Forwarded + left
		}
		if status.Forwarded < p.targets[mover] && remaining == "" {
			remaining = describeBacklog(name, left, mover)
		}
	}
	return remaining
}

func describeBacklog(name string, left int64, mover *queueMover) string {
	description := fmt.Sprintf("queue %q has %s left", name, english.Count(left, "message"))
	if mover == nil {
		return description + ": it is not linked"
	}
	if reason, _ := mover.problem(); reason != "" {
		description += ": " + reason
	}
	return description
}

// countLateArrivals records the messages that were moved since the cutover was completed.
func (r *runner) countLateArrivals(ctx context.Context, p *drainProgress) {
	v := r.view()
	moved := v.moved()
	if v.state.Phase != links.PhaseComplete || moved == p.moved {
		return
	}
	if r.updateState(ctx, func(st *state) { st.Late += moved - p.moved }) == nil {
		if v.state.Late == 0 {
			r.Log.Warn("messages arrived on the source after the cutover", "link", r.link.Name, "messages", moved-p.moved)
		}
		p.moved = moved
	}
}
