package await

import (
	"context"
	"errors"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/httpjson"
)

// Timeout is how long a request waits for the cluster.
const Timeout = 10 * time.Second

// Explain returns the message of an error for a response. After a timeout, it tells the caller what to do.
func Explain(err error) string {
	if errors.Is(err, context.DeadlineExceeded) {
		return "no response from the cluster within " + Timeout.String() +
			"; the request may still take effect; run trine status to check that a majority of the nodes is up"
	}
	return httpjson.Message(err)
}

// Operate performs an operation on the cluster, and waits until it is committed.
func Operate(ctx context.Context, m front.Members, op core.Operation) error {
	return front.AwaitDone(ctx, func(done func(error)) { m.Operate(op, done) })
}

// Try returns the error with which the cluster metadata would refuse a change.
func Try(ctx context.Context, m front.Members, t core.Trial) error {
	return front.AwaitDone(ctx, func(done func(error)) { m.Try(t, done) })
}

// syncWait is how long a status request waits for the latest metadata before it asks the other nodes.
const syncWait = 200 * time.Millisecond

// SyncMetadata starts to fetch the latest metadata, and gives that a head start. With a healthy quorum, the
// answer to a request thus reflects all earlier changes.
func SyncMetadata(ctx context.Context, c front.Cluster) *Call[struct{}] {
	synced := Start(ctx, func(ctx context.Context) (struct{}, error) { return struct{}{}, front.Refresh(ctx, c) })
	headStart, cancel := context.WithTimeout(ctx, syncWait)
	defer cancel()
	_, _ = synced.Result(headStart) // the caller looks at the result
	return synced
}
