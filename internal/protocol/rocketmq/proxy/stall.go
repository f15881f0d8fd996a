package proxy

import (
	"cmp"
	"time"

	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/util/memory"
)

// bytesPerStallTimeout extends the timeout for a large message, because gRPC does not report partial progress.
const bytesPerStallTimeout = 1 << 20

// watchedStream disconnects a consumer that does not read its messages while others need their memory. Ending only the
// call would leave them in gRPC's buffers.
type watchedStream struct {
	receiving
	server   *Server
	large    bool // the stored messages may exceed gRPC's send buffer
	previous int  // the size of the last body, for which the next Send waits
	stalled  bool // the connection was closed
}

func (w *watchedStream) Send(response *v2.ReceiveMessageResponse) error {
	if w.large || w.previous > memory.Small {
		o := &w.server.o
		timeout := cmp.Or(o.stallTimeout, memory.StallTimeout) * time.Duration(1+w.previous/bytesPerStallTimeout)
		stop := memory.WatchStall(timeout, o.Budget.Account().ResponsesAwaited, w.disconnect)
		defer stop()
	}
	w.previous = len(response.GetMessage().GetBody())
	return w.receiving.Send(response)
}

func (w *watchedStream) disconnect() {
	w.stalled = true
	l := linkOf(w.Context())
	l.wire.Lock()
	defer l.wire.Unlock()
	socket.ReportStalled(l.wire)
	l.Shut(l.wire.Now())
}
