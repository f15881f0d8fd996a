package stream

import (
	"cmp"
	"sync"
	"sync/atomic"

	"trine/internal/core/record"
	"trine/internal/front"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/stream/coordinator"
	"trine/internal/protocol/rabbitmq/stream/wire"
)

// The keys of the listeners' advertised addresses in core.NodeInfo.Addresses.
const (
	AddressName    = "stream"
	AddressNameTLS = "stream-tls"
)

// Options configures a Server.
type Options struct {
	Coordinator *coordinator.Coordinator
	Budget      *socket.Budget // the node's
	FrameMax    int            // largest frame from a client; default 1 MiB
	Heartbeat   int            // proposed interval in seconds; default 60, negative for none
}

// Server is the stream protocol's front end on one node.
type Server struct {
	broker *model.Broker
	opts   Options

	errors      [wire.CannotChangeUsername + 1]atomic.Uint64 // by code
	unconfirmed atomic.Int64                                 // bytes of all connections
	isolation   atomic.Pointer[front.Reach]                  // see checkIsolation
	unpackSlots chan struct{}                                // limits the goroutines that decompress sub-entry batches
}

// NewServer returns a Server.
func NewServer(b *model.Broker, o Options) *Server {
	o.FrameMax, o.Heartbeat = cmp.Or(o.FrameMax, 1<<20), max(cmp.Or(o.Heartbeat, 60), 0)
	return &Server{broker: b, opts: o, unpackSlots: make(chan struct{}, 2)}
}

// ListenerOptions returns the options for a listener without TLS.
func (s *Server) ListenerOptions() socket.Options {
	return socket.Options{Open: s.open, BytesMax: unconfirmedBytesMax, TakeMax: model.SendTimeout}
}

// Errors returns how often an error code was sent to clients.
func (s *Server) Errors(code wire.Code) uint64 { return s.errors[code].Load() }

// count records that a code is sent n times, and returns it.
func (s *Server) count(code wire.Code, n int) wire.Code {
	if code != wire.OK {
		s.errors[code].Add(uint64(n))
	}
	return code
}

// coders holds idle *record.Coder values, whose decompressors are expensive to create.
var coders = sync.Pool{New: func() any { return new(record.Coder) }}
