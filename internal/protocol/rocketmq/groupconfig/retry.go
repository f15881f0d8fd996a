package groupconfig

import (
	"encoding/json"
	"fmt"
	"slices"
)

// The types of retry policies.
const (
	retryCustomized  = "CUSTOMIZED"
	retryExponential = "EXPONENTIAL"
)

// RetryPolicy sets how long a group's gRPC push consumers wait before each retry (mqadmin updateSubGroup -p).
type RetryPolicy struct {
	Type        string            `json:"type"`
	Exponential *ExponentialRetry `json:"exponentialRetryPolicy,omitempty"`
	Customized  *CustomizedRetry  `json:"customizedRetryPolicy,omitempty"`
}

// CustomizedRetry lists the delays in milliseconds. The last one applies to all further retries.
type CustomizedRetry struct {
	Next []int64 `json:"next,omitempty"`
}

// ExponentialRetry multiplies the delay after each retry, up to a maximum.
type ExponentialRetry struct {
	InitialMs  int64 `json:"initial"`
	MaxMs      int64 `json:"max"`
	Multiplier int64 `json:"multiplier"`
}

var defaultExponential = ExponentialRetry{InitialMs: 5000, MaxMs: 2 * 3600 * 1000, Multiplier: 2}

// UnmarshalJSON uses RocketMQ's defaults for missing fields.
func (e *ExponentialRetry) UnmarshalJSON(b []byte) error {
	type fields ExponentialRetry
	*e = defaultExponential
	return json.Unmarshal(b, (*fields)(e))
}

// Delays returns the delays up to the first one that no longer grows.
func (e *ExponentialRetry) Delays() []int64 {
	ms := min(e.InitialMs, e.MaxMs)
	delays := []int64{ms}
	for ms > 0 && ms < e.MaxMs && e.Multiplier > 1 {
		if ms > e.MaxMs/e.Multiplier {
			ms = e.MaxMs
		} else {
			ms *= e.Multiplier
		}
		delays = append(delays, ms)
	}
	return delays
}

// Effective returns either the exponential policy or the list of delays, which defaults to levels.
func (p *RetryPolicy) Effective(levels []int64) (*ExponentialRetry, []int64) {
	switch {
	case p.Type == retryExponential && p.Exponential != nil:
		return p.Exponential, nil
	case p.Type == retryExponential:
		return &defaultExponential, nil
	case p.Customized != nil && len(p.Customized.Next) > 0:
		return nil, p.Customized.Next
	}
	return nil, levels
}

// check rejects a policy that clients cannot follow.
func (p *RetryPolicy) check() error {
	switch e, delays := p.Effective(nil); {
	case p.Type != retryCustomized && p.Type != retryExponential:
		return fmt.Errorf("groupRetryPolicy: unknown type %q (use %s or %s)", p.Type, retryCustomized, retryExponential)
	case len(delays) > 0 && slices.Min(delays) < 0:
		return fmt.Errorf("groupRetryPolicy: delay %d must not be negative", slices.Min(delays))
	case e != nil && (e.InitialMs < 0 || e.MaxMs < 0 || e.Multiplier < 1):
		return fmt.Errorf("groupRetryPolicy: initial (%d) and max (%d) must not be negative, and multiplier (%d) must be at least 1",
			e.InitialMs, e.MaxMs, e.Multiplier)
	}
	return nil
}
