package messages

import (
	"context"
	"fmt"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/front"
	"trine/internal/service/auth"
	"trine/internal/service/bulk"
	"trine/internal/service/tier"
	"trine/internal/util/memory"
)

// rangesMax is the number of unsettled ranges that a Browser requests at a time.
const rangesMax = 1000

// farAway is above every offset.
const farAway = core.Offset(1) << 60

// Browser reads the messages of any queue or topic in the cluster. It is safe for concurrent use.
type Browser struct {
	Queues  QueueQuery
	Account *memory.Account // may be set before the first request

	core     front.Core
	searches chan struct{} // has a token for each running search
}

// NewBrowser returns a Browser. Every node must serve its Queues at route; see [QueueQuery].
func NewBrowser(c front.Core, nodes *auth.Nodes, route string) *Browser {
	return &Browser{Queues: QueueQuery{Core: c, Nodes: nodes, Route: route, RangesMax: rangesMax}, core: c,
		searches: make(chan struct{}, searchesMax)}
}

// Bounds returns the first and the end offsets of a stream, without any batches.
func (br *Browser) Bounds(ctx context.Context, st *core.Stream) (core.ReadAnswer, error) {
	return br.read(ctx, st, farAway)
}

// Find returns the offset that f selects. It is negative if no message has the requested time or a later one.
func (br *Browser) Find(ctx context.Context, f core.Find) (core.Offset, error) {
	found, err := withBucket(ctx, br.core.Log(), bucketWait, func(log front.Log, done func(core.Found, error)) { log.Find(f, done) },
		func(found core.Found) bool { return found.Remote != nil })
	return found.Offset, err
}

// nameTarget replaces the internal name of one of t's streams in an error with the queue, or the topic and partition.
func nameTarget(err *error, t *bulk.Target) {
	e, ok := (*err).(*core.Error)
	if !ok {
		return
	}
	if i := slices.IndexFunc(t.Streams, func(st *core.Stream) bool { return st != nil && st.Name == e.Name }); i >= 0 {
		renamed := *e
		renamed.Name = t.Name
		if len(t.Streams) > 1 {
			renamed.Op = fmt.Sprintf("%s partition %d of", e.Op, i)
		}
		*err = &renamed
	}
}

// bucketWait limits the wait for tiered storage. It is shorter than the time limits of the requests, so that they can
// report the cause, and continue with other partitions.
const bucketWait = 3 * time.Second

var errBucketSlow = core.Fail("read", core.Unavailable, "tiered storage: the bucket is not responding")

// withBucket asks the disks, and repeats the request with the bucket if the result is remote.
func withBucket[T any](ctx context.Context, log front.Log, wait time.Duration, ask func(front.Log, func(T, error)),
	isRemote func(T) bool) (T, error) {
	result, err := front.Await(ctx, func(done func(T, error)) { ask(tier.Local(log), done) })
	if !isRemote(result) {
		return result, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, wait, errBucketSlow)
	defer cancel()
	if result, err = front.Await(ctx, func(done func(T, error)) { ask(log, done) }); err != nil && err == ctx.Err() {
		err = context.Cause(ctx)
	}
	return result, err
}

// readOne carries out a read of one stream, and waits for the bucket for at most the given time.
func (br *Browser) readOne(ctx context.Context, r core.Read, wait time.Duration) (core.ReadAnswer, error) {
	return withBucket(ctx, br.core.Log(), wait, func(log front.Log, done func(core.ReadAnswer, error)) {
		log.Read(r, func(as []core.ReadAnswer) { done(as[0], as[0].Err) })
	}, func(a core.ReadAnswer) bool { return a.Remote != nil })
}

// queueState asks a queue's leader.
func (br *Browser) queueState(ctx context.Context, st *core.Stream, from core.Offset) (*QueueState, error) {
	if now := br.core.Streams().Lookup(st.Name); now != nil && now.ID == st.ID {
		st = now
	}
	if st.Leader == br.core.Self().Node {
		return br.Queues.local(ctx, st.ID, from)
	}
	for _, n := range br.core.Cluster().Nodes() {
		if n.Node == st.Leader && n.Reachable() {
			return br.Queues.Ask(ctx, n, st.ID, from)
		}
	}
	return nil, &core.Error{Op: "inspect queue", Name: st.Name, Kind: core.NoLeader}
}

// checkReadable returns an error if a read of st would only time out.
func (br *Browser) checkReadable(st *core.Stream) error {
	servesHere := st.Leader == br.core.Self().Node && !st.Policy.Raft() // such a leader still serves reads without a majority
	if !servesHere && forecast.NewOutlook(br.core.Cluster().Nodes()).Service(st) == forecast.Stopped {
		return &core.Error{Op: "read", Name: st.Name, Kind: core.NoLeader, Detail: "too many replicas are offline"}
	}
	return nil
}

// read reads the committed batches of a stream from an offset on. An offset outside the stream is not an error.
func (br *Browser) read(ctx context.Context, st *core.Stream, from core.Offset) (core.ReadAnswer, error) {
	if err := br.checkReadable(st); err != nil {
		return core.ReadAnswer{}, err
	}
	r := core.Read{Parts: []core.ReadPart{{Stream: st.ID, From: from, BytesMax: readBytes}}, BytesMax: readBytes, Stable: true}
	a, err := br.readOne(ctx, r, bucketWait)
	if core.KindOf(err) == core.OutOfRange {
		err = nil
	}
	return a, err
}
