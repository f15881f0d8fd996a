package proxy

import (
	"context"
	"fmt"

	"trine/internal/core/record"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/util/memory"
)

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
	// Conversion is for short-lived memory, but these bodies stay until they are stored.
	cost := int(min(int64(compressed)*record.DeflateRatio, requestBytesMax))
	reserved, err := s.o.Budget.Account().Reserve(ctx, memory.Requests, cost, cost)
	if err != nil {
		return nil, failed(err)
	}
	size, refused := inflateBodies(messages)
	reserved.Resize(size)
	return reserved.Release, refused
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
