package admin

import (
	"net/http"

	"trine/internal/core"
	"trine/internal/front"
)

// FailureTimeout is how long a node may be silent before the cluster replaces it. The three durations are
// equal unless a change is in progress.
type FailureTimeout struct {
	TimeoutMs int64 `json:"timeout_ms"` // as it was set
	LeaseMs   int64 `json:"lease_ms"`   // how long a node that is cut off continues to serve
	WaitMs    int64 `json:"wait_ms"`    // how long its peers wait before they replace it
	Changing  bool  `json:"changing"`
}

// SetFailureTimeout is a request to change the failure timeout.
type SetFailureTimeout struct {
	TimeoutMs int64 `json:"timeout_ms"`
}

func failureTimeoutOf(c front.Cluster) FailureTimeout {
	t := front.FailureTimeout(c)
	return FailureTimeout{TimeoutMs: int64(t.Target / core.Millisecond), LeaseMs: int64(t.Lease / core.Millisecond),
		WaitMs: int64(t.Wait / core.Millisecond), Changing: t.Changing()}
}

// setFailureTimeout answers once the change is committed. The cluster completes it in the background.
func (a *Admin) setFailureTimeout(c *side, r *http.Request) (any, error) {
	var ask SetFailureTimeout
	if err := decode(r, &ask); err != nil {
		return nil, err
	}
	if err := core.CheckFailureTimeout(ask.TimeoutMs); err != nil {
		return nil, err
	}
	err := awaitDone(r.Context(), func(done func(error)) {
		c.Cluster().Operate(core.Operation{FailureTimeoutMs: ask.TimeoutMs}, done)
	})
	if err != nil {
		return nil, err
	}
	return failureTimeoutOf(c.Cluster()), nil
}
