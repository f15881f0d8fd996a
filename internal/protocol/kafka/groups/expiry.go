package groups

import (
	"slices"

	"trine/internal/core"
	"trine/internal/protocol/kafka/group"
)

// checkRange answers a group.CheckRange. It looks up one partition at a time, and omits those that are unavailable.
func (s *Service) checkRange(offsets group.CheckRange, done func(any)) {
	streamOf := func(o group.StoredOffset) core.StreamID {
		if stream := s.Topics.Get(o.Topic).Stream(o.Partition); stream != nil {
			return stream.ID
		}
		return 0
	}
	starts := map[core.StreamID]core.Offset{0: 0}
	var next func(i int)
	next = func(i int) {
		for ; i < len(offsets); i++ {
			id := streamOf(offsets[i])
			if _, known := starts[id]; known {
				continue
			}
			starts[id] = 0
			s.Node.Core.Log().Find(core.Find{Stream: id, Kind: core.FindStart}, func(start core.Found, err error) {
				if err == nil {
					starts[id] = start.Offset
				}
				next(i + 1)
			})
			return
		}
		done(slices.DeleteFunc(offsets, func(o group.StoredOffset) bool { return o.Offset >= int64(starts[streamOf(o)]) }))
	}
	next(0)
}
