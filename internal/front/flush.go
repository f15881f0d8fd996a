package front

import (
	"context"
	"fmt"
	"slices"

	"trine/internal/core"
)

// flushesAtOnce is the number of streams that FlushCopies flushes concurrently.
const flushesAtOnce = 256

// FlushCopies returns once the leaders of the streams have flushed their logs. Call it before appends with
// core.OriginCopied replace their source.
func FlushCopies(ctx context.Context, c Core, streams []*core.Stream) error {
	lazy := slices.DeleteFunc(slices.Clone(streams), func(s *core.Stream) bool { return s == nil || s.Policy.Flush != core.FlushLazy })
	for some := range slices.Chunk(lazy, flushesAtOnce) {
		results := make(chan error, len(some))
		for _, s := range some {
			c.Streams().Track(core.TrackRequest{Stream: s.ID, Flush: true}, func(_ core.Tracking, err error) { results <- err })
		}
		for range some {
			select {
			case <-ctx.Done():
				return context.Cause(ctx)
			case err := <-results:
				if err != nil {
					return fmt.Errorf("flush the copied messages: %w", err)
				}
			}
		}
	}
	return nil
}
