package proxy

import (
	"context"
	"fmt"

	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/wire"
)

// deflateRatioMax is the most that the deflate format can expand a byte to.
const deflateRatioMax = 1032

// inflate replaces compressed bodies by their contents, which together may be as large as an uncompressed request.
// They count in the node's memory until release is called, which the caller must do unless the request is refused.
func (s *Server) inflate(ctx context.Context, messages []*v2.Message) (release func(), refused *v2.Status) {
	compressed := 0
	for _, m := range messages {
		if isCompressed(m) {
			compressed += len(m.Body)
		}
	}
	if compressed == 0 {
		return func() {}, nil
	}
	reserved := int(min(int64(compressed)*deflateRatioMax, requestBytesMax))
	if err := s.memory.inflated.acquire(ctx, reserved); err != nil {
		return nil, failed(err)
	}
	size, refused := inflateBodies(messages)
	size = min(size, reserved)
	s.memory.inflated.release(reserved - size)
	if refused != nil {
		return nil, refused
	}
	l := linkOf(ctx)
	l.owe(size)
	return func() {
		l.owe(-size)
		s.memory.inflated.release(size)
	}, nil
}

func isCompressed(m *v2.Message) bool {
	return len(m.Body) > 0 && m.GetSystemProperties().GetBodyEncoding() == v2.Encoding_GZIP
}

// inflateBodies returns the total size of the bodies that it replaced, or 0 and the reason for a refusal.
func inflateBodies(messages []*v2.Message) (size int, refused *v2.Status) {
	for _, m := range messages {
		if !isCompressed(m) {
			continue
		}
		body, err := interop.Unpack(wire.SysCompressed, m.Body)
		if err != nil {
			return 0, status(v2.Code_MESSAGE_CORRUPTED, "failed to decompress message body: "+err.Error())
		}
		if size += len(body); size > requestBytesMax {
			return 0, status(v2.Code_MESSAGE_BODY_TOO_LARGE, fmt.Sprintf("message bodies in one request cannot exceed %d "+
				"bytes after decompression; send smaller batches", requestBytesMax))
		}
		m.Body, m.SystemProperties.BodyEncoding = body, v2.Encoding_IDENTITY
	}
	return size, nil
}
