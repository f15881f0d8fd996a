package topology

import (
	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/wire"
)

// RetryTypes are the values of x-delayed-retry-type and of the policy key delayed-retry-type.
var RetryTypes = []string{"disabled", "all", "failed", "returned"}

// quorumOptions returns the options of a quorum queue with the given arguments.
func (e *Effective) quorumOptions(args wire.Table) core.QueueOptions {
	return core.QueueOptions{StrictPriorities: true, TrackReturns: true, Retry: e.retryDelay(args),
		DisconnectedMs: max(least(args.Int("x-consumer-disconnected-timeout", -1), e.DisconnectedTimeout), 0)}
}

// retryDelay combines arguments and policy as RabbitMQ does: the policy's type wins, and so does the shorter delay.
func (e *Effective) retryDelay(args wire.Table) core.RetryDelay {
	kind := args.Text("x-delayed-retry-type")
	if e.RetryType != nil {
		kind = *e.RetryType
	}
	r := core.RetryDelay{Failed: kind == "all" || kind == "failed", Requeued: kind == "all" || kind == "returned",
		MinMs: least(args.Int("x-delayed-retry-min", -1), e.RetryMin),
		MaxMs: least(args.Int("x-delayed-retry-max", -1), e.RetryMax)}
	if r.MinMs <= 0 || !r.Failed && !r.Requeued {
		return core.RetryDelay{}
	}
	if r.MaxMs <= 0 {
		r.MaxMs = r.MinMs
	}
	r.MinMs = min(r.MinMs, r.MaxMs)
	return r
}

// SetClusterVersion tells the view which settings queues may have.
func (v *View) SetClusterVersion(version int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.policies.version = version
}
