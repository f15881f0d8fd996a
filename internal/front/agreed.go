package front

import (
	"context"
	"errors"
	"time"

	"trine/internal/core"
)

// How long who asks for what is agreed waits, and how long a node must have heard no majority for it
// to say so at once: a node that was stopped for a moment is back soon.
const (
	agreedMax  = time.Second
	aloneFirst = 2 * time.Second
	agreedLook = 20 * time.Millisecond
)

// Agreed waits until this node knows all that was agreed before the call. It takes a second at most:
// a node that hears no majority answers Unavailable, and what it knows may be old.
func Agreed(ctx context.Context, c Cluster) error {
	ctx, cancel := context.WithTimeout(ctx, agreedMax)
	defer cancel()
	for {
		alone, since := Alone(c)
		if alone && time.Since(time.UnixMilli(int64(since))) > aloneFirst {
			return errAlone
		}
		if !alone {
			synced := make(chan error, 1)
			c.Sync(func(err error) { synced <- err })
			select {
			case err := <-synced:
				if err == nil {
					return nil
				}
			case <-ctx.Done():
				return errAlone
			}
		}
		select {
		case <-time.After(agreedLook):
		case <-ctx.Done():
			return errAlone
		}
	}
}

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
		return alone && time.Since(time.UnixMilli(int64(since))) > aloneFirst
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
