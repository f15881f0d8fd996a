package messages

import (
	"context"
	"io"
	"math"

	"trine/internal/core"
	"trine/internal/service/bulk"
)

// WriteBody writes the whole body of a message that Browse could show. After an error, it has written nothing.
func (br *Browser) WriteBody(ctx context.Context, w io.Writer, t *bulk.Target, partition int, offset core.Offset) (err error) {
	defer nameTarget(&err, t)
	if partition >= len(t.Streams) {
		return core.Fail("read message", core.NotExist, "%q has no partition %d", t.Name, partition)
	}
	_, release, err := br.reserveScanners(ctx, 1)
	if err != nil {
		return err
	}
	defer release()
	s := scanner{browser: br, matcher: newMatcher(&Query{Max: 1, Settled: true}, false)}
	defer s.coder.Close()
	bounds, err := br.Bounds(ctx, t.Streams[partition])
	if err != nil {
		return err
	}
	var body []byte
	one := &window{stream: t.Streams[partition], next: offset, end: min(offset, bounds.Stable-1) + 1, bytesMax: math.MaxInt,
		matchBytesMax: math.MaxInt, size: (*Message).bodySize, body: &body}
	if err := s.scan(ctx, one); err != nil {
		return err
	}
	if len(one.matches) == 0 {
		return core.Fail("read message", core.NotExist, "%q has no message at offset %d; it may have been deleted", t.Name, offset)
	}
	_, _ = w.Write(body) // fails only if the client is gone
	return nil
}
