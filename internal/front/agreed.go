package front

import (
	"context"
	"errors"
	"time"

	"trine/internal/core"
)

const (
	agreedWait  = 10 * time.Second
	refreshWait = time.Second
	// aloneFirst is how long a node must have had no majority before requests fail immediately. A node that was only
	// paused regains it sooner.
	aloneFirst = 2 * time.Second
	agreedLook = 20 * time.Millisecond
)

// Agreed waits until this node has applied all metadata changes that were committed before the call. Use it when a
// request cannot continue with outdated metadata. It outlasts a busy cluster or an election, but returns Unavailable
// after ten seconds, or as soon as this node has had no majority for two.
func Agreed(ctx context.Context, c Cluster) error { return syncWithin(ctx, c, agreedWait) }

// Refresh is like [Agreed], but waits for at most a second. Use it for probes, and for reads that can continue with
// the metadata that this node has.
func Refresh(ctx context.Context, c Cluster) error { return syncWithin(ctx, c, refreshWait) }

func syncWithin(ctx context.Context, c Cluster, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	poll := time.NewTicker(agreedLook)
	defer poll.Stop()
	synced, waiting := make(chan error, 1), false
	for {
		alone, since := Alone(c)
		if alone && int64(c.Now().Wall-since) > aloneFirst.Milliseconds() {
			return errAlone
		}
		if !alone && !waiting {
			waiting = true
			c.Sync(func(err error) { synced <- err })
		}
		select {
		case err := <-synced:
			if err == nil {
				return nil
			}
			waiting = false
			<-poll.C
		case <-poll.C:
		case <-ctx.Done():
			if alone {
				return errAlone
			}
			return errSyncTimeout
		}
	}
}

var errSyncTimeout = &core.Error{Op: "read cluster metadata", Kind: core.Unavailable,
	Detail: "timed out waiting for a majority of the cluster"}

var errAlone = &core.Error{Op: "read cluster metadata", Kind: core.Unavailable,
	Detail: "this node cannot reach a majority of the cluster"}

// Alone reports whether this node hears no majority, and since when.
func Alone(c Cluster) (bool, core.Stamp) {
	for _, n := range c.Nodes() {
		if n.Self {
			return n.Doubted, n.Since
		}
	}
	return false, 0
}

// IsAlone reports whether err means that this node cannot reach a majority.
func IsAlone(err error) bool { return errors.Is(err, errAlone) }

// WithMajority calls ask, which needs a majority to answer. If this node has had none for a while, or loses it
// while ask waits, it returns at once with an error for which IsAlone is true. Use it for reads only:
// an abandoned write may still take effect.
func WithMajority[T any](ctx context.Context, c Cluster, ask func(context.Context) (T, error)) (T, error) {
	lost := func() bool {
		alone, since := Alone(c)
		return alone && int64(c.Now().Wall-since) > aloneFirst.Milliseconds()
	}
	if lost() {
		return *new(T), errAlone
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() { // ends when WithMajority returns
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(aloneFirst / 10):
			}
			if lost() {
				cancel(errAlone)
			}
		}
	}()
	v, err := ask(ctx)
	if err != nil && IsAlone(context.Cause(ctx)) {
		err = errAlone
	}
	return v, err
}
