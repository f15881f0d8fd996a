package proxy

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"trine/internal/protocol/rocketmq/groupconfig"
	v2 "trine/internal/protocol/rocketmq/proxy/v2"
)

// backoff returns a group's retry policy in a form that the client's SDK reads: Node.js reads only exponential
// policies, and Python only lists. A group without a policy waits for the broker's delay levels.
func backoff(group *groupconfig.Group, levels []int64, sdk *language) *v2.RetryPolicy {
	exponential, delays := group.RetryPolicy.Effective(levels)
	switch {
	case exponential != nil && sdk == languages["PYTHON"]:
		exponential, delays = nil, exponential.Delays()
	case exponential == nil && sdk == languages["NODE_JS"]:
		exponential = &groupconfig.ExponentialRetry{InitialMs: delays[0], MaxMs: slices.Max(delays), Multiplier: 2}
	}
	policy := &v2.RetryPolicy{MaxAttempts: int32(group.RetryMax + 1)}
	if exponential != nil {
		policy.Strategy = &v2.RetryPolicy_ExponentialBackoff{ExponentialBackoff: &v2.ExponentialBackoff{
			Initial: milliseconds(exponential.InitialMs), Max: milliseconds(exponential.MaxMs),
			Multiplier: float32(exponential.Multiplier)}}
		return policy
	}
	list := &v2.CustomizedBackoff{}
	for _, ms := range delays {
		list.Next = append(list.Next, milliseconds(ms))
	}
	policy.Strategy = &v2.RetryPolicy_CustomizedBackoff{CustomizedBackoff: list}
	return policy
}

// milliseconds converts a delay, limited to the longest that ChangeInvisibleDuration accepts.
func milliseconds(ms int64) *durationpb.Duration {
	return durationpb.New(time.Duration(min(ms, invisibleMost.Milliseconds())) * time.Millisecond)
}
