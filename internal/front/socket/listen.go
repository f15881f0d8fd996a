package socket

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/events"
)

// Options are what a Server needs to know. Zero fields take the defaults.
type Options struct {
	Name      string                  // of the front end, for the log: "amqp"
	Protocol  string                  // whose clients they are; "": Name
	Open      func(w Wire) Conn       // makes the protocol's side of a new connection; lock held
	TLS       *tls.Config             // nil: plain
	Either    bool                    // TLS with those who begin with it, plain with others
	Proxies   Proxies                 // senders of PROXY protocol headers
	Handshake time.Duration           // 10 s: until Wire.Ready
	BytesMax  int                     // 1 MiB: owed by one connection before reading stops
	Widen     bool                    // a connection whose requests complete quickly may exceed BytesMax; see inflight.go
	OutMax    int                     // 4 MiB: unsent by one connection before reading stops
	TakeMax   time.Duration           // how long a client may leave OutMax unread, so that its heartbeats are not read; 0: no limit
	Budget    *Budget                 // the node's; nil: one of its own
	Work      front.Work              // the node's; nil: readers take no part in it
	Clock     func() core.Now         // nil: the system's
	Log       *slog.Logger            // nil: slog.Default
	Roster    *Roster                 // the node's: who is connected; nil: nobody asks
	Refers    bool                    // its connections implement Referrer
	Events    *events.Events          // the node's: what clients are refused; nil: nobody remembers it
	Wrap      func(net.Conn) net.Conn // nil: none; tests put faults in here

	stallInterval time.Duration // replaces the constant in tests
}

// Server accepts connections and runs each: one goroutine reads and feeds, one
// writes what appeared while there is any. Shutdown waits for the end of all of them.
type Server struct {
	o     Options
	l     net.Listener
	group sync.WaitGroup // the accepting goroutine and every connection
	mu    sync.Mutex     // guards conns and shut
	conns map[*socket]struct{}
	shut  bool

	accepting, opening, closing turnQueue
	timers                      distantTimers
	readers                     chan *sharedReader // those that are not in use

	tlsLogged atomic.Pointer[time.Time] // when a failed handshake was last logged
}

var lastConnID atomic.Uint64

// Serve begins to accept on l, which the Server owns from here on.
func Serve(l net.Listener, o Options) *Server {
	if o.Protocol == "" {
		o.Protocol = o.Name
	}
	if o.Handshake == 0 {
		o.Handshake = 10 * time.Second
	}
	if o.BytesMax == 0 {
		o.BytesMax = 1 << 20
	}
	if o.OutMax == 0 {
		o.OutMax = 4 << 20
	}
	if o.stallInterval == 0 {
		o.stallInterval = stallInterval
	}
	if o.Budget == nil {
		o.Budget = NewBudget(NodeBytesMax)
	}
	if o.Clock == nil {
		o.Clock = front.SystemClock()
	}
	if o.Log == nil {
		o.Log = slog.Default()
	}
	s := &Server{o: o, l: l, conns: map[*socket]struct{}{}, readers: make(chan *sharedReader, sharedReadersMax)}
	s.group.Add(1)
	go s.accept() // Shutdown waits for its end
	return s
}

// Addr is where the server listens.
func (s *Server) Addr() net.Addr { return s.l.Addr() }

// Conns counts the connections that are open.
func (s *Server) Conns() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.conns)
}

func (s *Server) accept() {
	defer s.group.Done()
	for n := 1; ; n++ {
		if n%acceptsPerTurn == 0 {
			s.o.Budget.admission.await(&s.accepting, 0, 1)
		}
		nc, err := s.l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // out of file descriptors, or a client gone already
			s.o.Budget.places.refuse(s.o.Log, s.o.Name, err)
			time.Sleep(10 * time.Millisecond)
			continue
		}
		s.take(nc)
	}
}

func (s *Server) take(nc net.Conn) {
	if s.refuseSuspended(nc) {
		return
	}
	if s.o.Wrap != nil {
		nc = s.o.Wrap(nc)
	}
	if s.o.TLS != nil && !s.o.Either {
		nc = newTLSServer(nc, s.o.TLS)
	}
	c := newSocket(s, nc)
	s.mu.Lock()
	if !s.enter(c) {
		full := !s.shut
		s.mu.Unlock()
		if full {
			_ = nc.Close()
			s.o.Budget.places.refuse(s.o.Log, s.o.Name, nil)
			c.refuse(events.Refusal{Asked: "connection", Text: "too many open connections"})
			return
		}
		reset(nc)
		return
	}
	s.conns[c] = struct{}{}
	s.group.Add(1)
	s.mu.Unlock()
	go c.run() // Shutdown waits for its end
}

// enter reports whether there is a place for c. It waits while logins or teardowns that are in progress may free one,
// and further clients wait in the listen backlog. The caller holds s.mu, which is released while waiting.
func (s *Server) enter(c *socket) bool {
	for !s.shut {
		entered, wait := s.o.Budget.places.enter(c)
		if entered || !wait && !s.o.Budget.admission.backlogged() {
			return entered
		}
		s.mu.Unlock()
		time.Sleep(enterRetry)
		s.mu.Lock()
	}
	return false
}

func (s *Server) forget(c *socket) {
	s.mu.Lock()
	delete(s.conns, c)
	s.mu.Unlock()
	s.o.Budget.places.leave(c)
	s.o.Roster.leave(c)
	s.group.Done()
}

// Shutdown stops accepting, lets every connection say goodbye, and waits for their
// end; what is open when ctx ends is cut.
func (s *Server) Shutdown(ctx context.Context) error {
	s.mu.Lock()
	s.shut = true
	open := make([]*socket, 0, len(s.conns))
	for c := range s.conns {
		open = append(open, c)
	}
	s.mu.Unlock()
	err := s.l.Close()
	s.o.Budget.admission.unlimit(&s.opening, &s.closing)
	for _, c := range open {
		c.sayGoodbye()
	}
	done := make(chan struct{})
	go func() { s.group.Wait(); close(done) }() // ends with the last connection, below
	select {
	case <-done:
	case <-ctx.Done():
		err = ctx.Err()
		for _, c := range open {
			_ = c.as.Close()
		}
		<-done
	}
	s.stopReaders()
	return err
}

// NextID returns an Info's ID for a connection without a socket.
func NextID() uint64 { return lastConnID.Add(1) }
