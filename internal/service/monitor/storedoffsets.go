package monitor

import (
	"context"

	"trine/internal/core"
	"trine/internal/front"
)

// StoredOffset is the offset that a consumer of a RabbitMQ stream has stored under its name.
type StoredOffset struct {
	Name   string `json:"name"`
	Offset uint64 `json:"offset"`
	Lag    int64  `json:"lag"` // the readable messages after Offset
}

// storedOffsets returns the stored offsets of a RabbitMQ stream, or nil if its leader does not respond.
func (s *Survey) storedOffsets(ctx context.Context, o *Object) []StoredOffset {
	parts := s.Parts(o)
	if o.Kind != "stream" || len(parts) != 1 || o.Promise.unavailable() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, inspectMax)
	defer cancel()
	id := parts[0].ID
	t, err := front.Await(ctx, func(done func(core.Tracking, error)) {
		s.core.Streams().Track(core.TrackRequest{Stream: id, All: true}, done)
	})
	if err != nil || len(t.Offsets) == 0 {
		return nil
	}
	start, startErr := s.findStart(ctx, id)
	end, endErr := s.Messages.Find(ctx, core.Find{Stream: id, Kind: core.FindEnd})
	if startErr != nil || endErr != nil {
		return nil
	}
	var all []StoredOffset
	for _, stored := range t.Offsets {
		all = append(all, StoredOffset{stored.Name, stored.Value, lagAfter(stored.Value, start.Offset, end, start.Gap)})
	}
	return all
}

// lagAfter returns the number of readable messages after a stored offset, which a client can set to any value.
func lagAfter(stored uint64, start, end core.Offset, gap core.OffsetGap) int64 {
	if stored >= uint64(end) {
		return 0
	}
	return gap.Count(max(start, core.Offset(stored)+1), end)
}
