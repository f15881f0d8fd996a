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
	all, _ := s.offsetsIn(ctx, parts[0].ID)
	return all
}

// offsetsIn returns the stored offsets of a stream, and reports whether its leader has responded.
func (s *Survey) offsetsIn(ctx context.Context, id core.StreamID) (all []StoredOffset, known bool) {
	if ctx.Err() != nil {
		return nil, false
	}
	t, err := front.Await(ctx, func(done func(core.Tracking, error)) {
		s.core.Streams().Track(core.TrackRequest{Stream: id, All: true}, done)
	})
	if err != nil || len(t.Offsets) == 0 {
		return nil, err == nil
	}
	start, startErr := s.findStart(ctx, id)
	end, endErr := s.Messages.Find(ctx, core.Find{Stream: id, Kind: core.FindEnd})
	if startErr != nil || endErr != nil {
		return nil, false
	}
	for _, stored := range t.Offsets {
		one := StoredOffset{Name: stored.Name, Offset: stored.Value}
		if stored.Value < uint64(end) {
			one.Lag = start.Gap.Count(max(start.Offset, core.Offset(stored.Value)+1), end)
		}
		all = append(all, one)
	}
	return all, true
}
