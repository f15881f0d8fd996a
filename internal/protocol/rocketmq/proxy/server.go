package proxy

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/events"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/gateway"
	"trine/internal/protocol/rocketmq/interop"
	v2 "trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/service/auth"
	"trine/internal/service/limits"
)

// Name is the listeners' name, in logs and for operators.
const Name = "rocketmq-grpc"

// Options are what a Server needs to know.
type Options struct {
	Gate   *auth.Gate     // nil: everybody may do everything
	TLS    *tls.Config    // nil: with a certificate that nobody signed, as RocketMQ's proxy
	Budget *socket.Budget // the node's
	Work   front.Work     // nil: calls take no part in it
	Clock  func() core.Now
	Log    *slog.Logger
	Events *events.Events
	Roster *socket.Roster
	Limits *limits.Limiter // may be nil

	Proxies socket.Proxies // senders of PROXY protocol headers

	RequireTLS bool // reject plaintext connections
	DisableTLS bool // accept only plaintext connections

	pollLeast    time.Duration // lets tests shorten the minimum polling time
	stallTimeout time.Duration // lets tests shorten memory.StallTimeout
}

// Server serves one listener.
type Server struct {
	v2.UnimplementedMessagingServiceServer
	gateway  *gateway.Gateway
	o        Options
	sockets  *socket.Server
	accepted *accepted
	grpc     *grpc.Server
	memory   requestLimits
	served   sync.WaitGroup
	stopping chan struct{} // closed when clients are to go elsewhere

	returning socket.Returning // clients that were sent to other nodes

	mu          sync.Mutex
	clients     map[identity]*client
	clientQuota clientQuota
	routes      routes
}

// Limits. Clients ping connections without calls every 5 minutes, some more often.
const (
	requestBytesMax = 17 << 20 // a message of the largest size that a broker can be set to
	streamsMax      = 1024     // calls of one connection at a time: clients wait with further ones
	pingsLeast      = 10 * time.Second
	idleMax         = 120 * time.Second
	handshakeMax    = 10 * time.Second
	bufferBytes     = 32 << 10

	headerBytesMax       = 16 << 10 // of one call
	routeRequestBytesMax = 64 << 10 // the response repeats parts of such a request for each queue

	// How much a client may send ahead. Were they left to gRPC, it would learn them by a ping, and its answer,
	// for each message. A call's window is extended to the whole request once that is admitted.
	streamWindow = 64 << 10
	connWindow   = 4 << 20

	// workers are goroutines that serve one call after the other. Each new one would have its stack grown, in steps.
	workers = 32
)

// Serve begins to answer on l, which the Server owns from here on.
func Serve(g *gateway.Gateway, l net.Listener, o Options) (*Server, error) {
	if o.Log == nil {
		o.Log = slog.Default()
	}
	if o.Clock == nil {
		o.Clock = front.SystemClock()
	}
	if o.Budget == nil {
		o.Budget = socket.NewBudget(socket.NodeBytesMax)
	}
	secure, err := secured(o.TLS)
	if err != nil {
		return nil, err
	}
	if o.DisableTLS {
		secure = nil
	}
	s := &Server{gateway: g, o: o, accepted: newAccepted(l.Addr()), stopping: make(chan struct{}),
		clients: map[identity]*client{}, clientQuota: newClientQuota(o.Budget.Max()), routes: routes{at: map[string]*routed{}}}
	s.memory.init(o.Budget.Max())
	s.grpc = grpc.NewServer(grpc.Creds(linked{}), grpc.InTapHandle(s.screen),
		grpc.MaxHeaderListSize(headerBytesMax), grpc.MaxSendMsgSize(1<<30),
		grpc.MaxConcurrentStreams(streamsMax), grpc.ConnectionTimeout(handshakeMax),
		grpc.ReadBufferSize(bufferBytes), grpc.WriteBufferSize(bufferBytes),
		grpc.StaticStreamWindowSize(streamWindow), grpc.StaticConnWindowSize(connWindow), grpc.NumStreamWorkers(workers),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: pingsLeast, PermitWithoutStream: true}),
		grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionIdle: idleMax, Time: idleMax / 2}))
	s.grpc.RegisterService(s.service(), s)
	s.served.Go(func() { _ = s.grpc.Serve(s.accepted) }) // Shutdown waits for its end
	s.served.Go(s.look)
	s.sockets = socket.Serve(l, socket.Options{Name: Name, Protocol: string(interop.Name), Open: s.open, TLS: secure, Either: !o.RequireTLS,
		Budget: o.Budget, Clock: o.Clock, Log: o.Log, Events: o.Events, Roster: o.Roster, Proxies: o.Proxies})
	return s, nil
}

// Addr is where the server listens.
func (s *Server) Addr() net.Addr { return s.sockets.Addr() }

// stopMax is how long calls under way may take once the node stops.
const stopMax = 2 * time.Second

// Shutdown ends what waits for messages, lets other calls finish, and waits for the end of everything.
func (s *Server) Shutdown(ctx context.Context) error {
	close(s.stopping)
	cut := time.AfterFunc(stopMax, s.grpc.Stop) // it ends GracefulStop too
	s.grpc.GracefulStop()
	cut.Stop()
	err := s.sockets.Shutdown(ctx)
	s.served.Wait()
	s.mu.Lock()
	left := s.clients
	s.clients = nil
	s.mu.Unlock()
	for _, c := range left {
		c.close()
	}
	return err
}

// lookEvery is how often it is seen what is due: messages that are kept invisible, and clients that are gone.
const lookEvery = 5 * time.Second

func (s *Server) look() {
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for {
		select {
		case <-s.stopping:
			return
		case <-tick.C:
		}
		s.mu.Lock()
		all := make([]*client, 0, len(s.clients))
		for _, c := range s.clients {
			all = append(all, c)
		}
		s.mu.Unlock()
		for _, c := range all {
			c.look(s.o.Clock())
		}
	}
}
