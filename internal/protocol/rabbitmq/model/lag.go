package model

import (
	"context"
	"slices"

	"trine/internal/core"
)

// StreamConsumers returns this node's consumers that use the stream protocol, with their Lag. It waits for the
// streams' leaders until ctx ends; the Lag is 0 if one has not answered.
func (b *Broker) StreamConsumers(ctx context.Context) []ConsumerInfo {
	all := slices.DeleteFunc(b.Consumers(), func(c ConsumerInfo) bool { return c.Channel.Connection.Protocol != Stream })
	ends := map[core.StreamID]core.Found{}
	for i := range all {
		ends[all[i].Stream] = core.Found{}
	}
	b.findEnds(ctx, ends)
	for i := range all {
		if c := &all[i]; !c.Inactive {
			end := ends[c.Stream]
			c.Lag = max(end.Gap.Count(c.Offset+1, end.Offset), 0)
		}
	}
	return all
}

// findEnds sets each value of ends to the offset after the last message of its stream.
func (b *Broker) findEnds(ctx context.Context, ends map[core.StreamID]core.Found) {
	type result struct {
		stream core.StreamID
		end    core.Found
	}
	results := make(chan result, len(ends))
	for id := range ends {
		b.core.Log().Find(core.Find{Stream: id, Kind: core.FindStable}, func(end core.Found, _ error) {
			results <- result{id, end}
		})
	}
	for range len(ends) {
		select {
		case r := <-results:
			ends[r.stream] = r.end
		case <-ctx.Done():
			return
		}
	}
}
