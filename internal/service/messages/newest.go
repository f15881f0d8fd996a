package messages

import (
	"context"

	"trine/internal/core"
)

// newestOfTopic returns the offset at which a partition's last w.Max readable messages begin. It has to read them,
// because transaction markers, aborted records and compaction leave offsets without a message.
func (br *Browser) newestOfTopic(ctx context.Context, sh *shelf, w Want) (core.Offset, error) {
	first, missing := sh.end, w.Max
	for end, width := sh.end, core.Offset(w.Max); end > sh.at && missing > 0; width *= 4 {
		start := max(sh.at, end-width)
		offsets, err := br.lastOffsets(ctx, &shelf{stream: sh.stream, at: start, end: end}, missing)
		if err != nil {
			return first, err
		}
		if len(offsets) > 0 {
			first = offsets[0]
		}
		end, missing = start, missing-len(offsets)
	}
	return first, nil
}

// lastOffsets returns the offsets of the last n readable messages in a window, in ascending order.
func (br *Browser) lastOffsets(ctx context.Context, window *shelf, n int) (offsets []core.Offset, err error) {
	for window.at < window.end {
		if err := br.look(ctx, window, Want{Max: n}); err != nil {
			return nil, err
		}
		for i := range window.found {
			offsets = append(offsets, window.found[i].Offset)
		}
		offsets = offsets[max(0, len(offsets)-n):]
	}
	return offsets, nil
}
