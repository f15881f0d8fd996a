package rocketmqtest

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/events"
	"trine/internal/front/fronttest"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/service/auth"
	"trine/internal/service/monitor"
	_ "trine/tests/support/protocols"
)

// Guarded is like Serve, with authentication. The user rocketmq is an administrator.
func Guarded(t *testing.T, anonymous []netip.Prefix) *Server {
	t.Helper()
	b := fronttest.New(fronttest.RealTime())
	g, err := auth.New(b.Cluster(), auth.Options{HashCost: auth.MinHashCost, Anonymous: anonymous, NoGuest: true})
	if err != nil {
		t.Fatal(err)
	}
	c, err := auth.PutUser(auth.Account{Name: "rocketmq", Tags: []string{auth.AdministratorTag}}, "12345678", auth.MinHashCost, rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	b.Cluster().Put([]core.Change{c}, func(core.Revision, error) {})
	Await(t, "users", func() bool { _, there := g.Account("rocketmq"); return there })
	return ServeOn(t, b, Options{Gate: g, Cluster: "peer"})
}

// Options configures a front end.
type Options = rocketmq.Options

// Server is a front end on an in-memory broker.
type Server struct {
	*rocketmq.Front
	Broker *fronttest.Broker
	Socket *socket.Server
	Gate   *auth.Gate // as in its options
	Addr   string
	Work   front.Work
	Events *events.Events
	Last   atomic.Pointer[rocketmq.Conn] // the newest connection
	Sim    *Simulation                   // nil: it has a socket and runs in real time
}

// open opens a connection, and stores it in Last.
func (s *Server) open(w socket.Wire) socket.Conn {
	c := s.Open("")(w)
	s.Last.Store(c.(*rocketmq.Conn))
	return c
}

// Serve starts a front end on a socket, in real time.
func Serve(t *testing.T, o Options) *Server {
	t.Helper()
	return ServeOn(t, fronttest.New(fronttest.RealTime()), o)
}

// ServeOn is like Serve for a given broker.
func ServeOn(t *testing.T, b *fronttest.Broker, o Options) *Server {
	t.Helper()
	s := &Server{Broker: b, Gate: o.Gate}
	l := s.Listen(t)
	nodes := b.Cluster().Nodes()
	nodes[0].Addresses = map[string]string{topology.AddressName: fmt.Sprintf(":%d",
		l.Addr().(*net.TCPAddr).Port)}
	b.SetNodes(nodes)
	s.Front = rocketmq.New(b, o)
	t.Cleanup(b.Close)
	s.Run(t, l)
	return s
}

// Listen opens a listener, and stores its address in Addr.
func (s *Server) Listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s.Addr = l.Addr().String()
	return l
}

// Beside starts another front end on the same broker, as on another node.
func (s *Server) Beside(t *testing.T, o Options) *Server {
	t.Helper()
	if s.Sim != nil {
		return s.Sim.start(t, o)
	}
	other := &Server{Broker: s.Broker, Front: rocketmq.New(s.Broker, o)}
	other.Run(t, other.Listen(t))
	return other
}

// Run serves a listener until the test ends.
func (s *Server) Run(t *testing.T, l net.Listener) {
	s.Events = events.NewEvents(nil)
	s.Socket = socket.Serve(l, socket.Options{Name: "rocket", Open: s.open, Clock: s.Broker.Now, Events: s.Events,
		Work: s.Work})
	stop := make(chan struct{})
	var ticking sync.WaitGroup
	ticking.Go(func() {
		for tick := time.NewTicker(20 * time.Millisecond); ; {
			select {
			case <-stop:
				tick.Stop()
				return
			case <-tick.C:
				s.Tick(s.Broker.Now())
			}
		}
	})
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		defer cancel()
		if err := s.Socket.Shutdown(ctx); err != nil && !errors.Is(err, net.ErrClosed) {
			t.Error(err)
		}
		close(stop)
		ticking.Wait()
	})
}

// Await waits in real time until ok returns true.
func Await(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(30 * time.Second); !ok(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// MakeTopic creates a topic with queues on this node.
func (s *Server) MakeTopic(t *testing.T, name string, queues int) {
	t.Helper()
	done := make(chan error, 1)
	s.Node.View.Ensure(&topology.Change{Topic: name, Wishes: []topology.Wish{{
		Group: topology.HomeGroup(1), Read: queues, Write: queues, Perm: 6}}},
		func(err error) { done <- err })
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

// Change changes the metadata, and waits until the front ends know it.
func (s *Server) Change(c core.Change) {
	s.Broker.Cluster().Put([]core.Change{c}, func(core.Revision, error) {})
	s.Broker.Idle()
}

// PutCopied changes the metadata as a link does.
func (s *Server) PutCopied(t *testing.T, change core.Change) {
	t.Helper()
	change.Copied = true
	if _, err := front.Await(t.Context(), func(done func(core.Revision, error)) {
		s.Broker.Cluster().Put([]core.Change{change}, done)
	}); err != nil {
		t.Fatal(err)
	}
	s.Broker.Idle()
}

// SetRole sets the role of all streams with a prefix.
func (s *Server) SetRole(t *testing.T, prefix string, role core.Role) {
	t.Helper()
	for _, stream := range s.Broker.Streams().List(prefix) {
		s.PutCopied(t, core.Change{Stream: stream.Name, Alter: &core.Alteration{Role: &core.RoleChange{Role: role}}})
	}
}

var WholeLink = monitor.Link{Whole: true, Selects: func(string) bool { return true }}

// BrokerQueue returns the first queue of a topic on broker-1, or nil.
func (s *Server) BrokerQueue(topic string) *topology.Queue {
	return s.Store.Queue(topic, topology.HomeGroup(1), 0)
}
