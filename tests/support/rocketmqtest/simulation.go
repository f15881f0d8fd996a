package rocketmqtest

import (
	"bytes"
	"errors"
	"io"
	"net"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq"
	"trine/internal/protocol/rocketmq/topology"
)

// Simulation runs front ends without sockets. Its clock advances only while the test sleeps or waits for a response,
// so delays cost no real time, and a stalled machine changes no result.
type Simulation struct {
	*fronttest.Broker
	Fronts    []*rocketmq.Front
	pipes     []*pipe
	SyncFails atomic.Bool
	Hung      hungStream
}

var ErrInjected = core.Fail("test", core.Unavailable, "injected")

// Simulate is like Serve, with a simulated clock. Use the result's Sleep and Await instead of time.Sleep and Await.
func Simulate(t *testing.T, o Options, with ...fronttest.Option) *Server {
	sim := &Simulation{Broker: fronttest.New(with...)}
	t.Cleanup(sim.Close)
	nodes := sim.Cluster().Nodes()
	for i := range nodes {
		nodes[i].Addresses = map[string]string{topology.AddressName: "127.0.0." + strconv.Itoa(i+1) + ":10911"}
	}
	sim.SetNodes(nodes)
	return sim.start(t, o)
}

func (sim *Simulation) start(t *testing.T, o Options) *Server {
	s := &Server{Broker: sim.Broker, Addr: "127.0.0.1:10911", Sim: sim}
	sim.paused(func() { s.Front = rocketmq.New(sim, o) })
	t.Cleanup(s.Close)
	sim.Fronts = append(sim.Fronts, s.Front)
	sim.Advance(0)
	return s
}

func (sim *Simulation) Cluster() front.Cluster { return faultyCluster{sim.Broker.Cluster(), sim} }

type faultyCluster struct {
	front.Cluster
	Sim *Simulation
}

func (c faultyCluster) Sync(done func(error)) { c.SyncFor(0, done) }

func (c faultyCluster) SyncFor(_ core.StreamID, done func(error)) {
	c.Cluster.Sync(func(err error) {
		if c.Sim.SyncFails.Load() {
			err = ErrInjected
		}
		done(err)
	})
}

// paused calls do while the broker is stopped, so that the callbacks that do causes always run after it.
func (sim *Simulation) paused(do func()) {
	resume := make(chan struct{})
	sim.Broker.Cluster().Sync(func(error) { <-resume })
	defer close(resume)
	do()
}

// Advance moves the clock, and ticks until no timer is due.
func (sim *Simulation) Advance(d time.Duration) {
	sim.Broker.Advance(d)
	for due := true; due; {
		now := sim.Now()
		sim.paused(func() {
			for _, f := range sim.Fronts {
				f.Tick(now)
			}
			for _, p := range sim.pipes {
				p.Served.Locked(func(now core.Now) { p.Served.Tick(now) })
			}
		})
		sim.Idle()
		due = slices.ContainsFunc(sim.Fronts, func(f *rocketmq.Front) bool { return f.Node.Due(now.Mono) })
	}
}

const SimulatedTick = 20 * time.Millisecond

// Sleep lets real or simulated time pass.
func (s *Server) Sleep(d time.Duration) {
	if s.Sim == nil {
		time.Sleep(d)
		return
	}
	for ; d > 0; d -= SimulatedTick {
		s.Sim.Advance(min(d, SimulatedTick))
	}
}

// Await lets real or simulated time pass until ok returns true.
func (s *Server) Await(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(30 * time.Second); !ok(); s.Sleep(SimulatedTick) {
		if time.Now().After(end) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// FailOn makes an operation of the broker fail for the streams or documents whose names contain a text.
func (s *Server) FailOn(operation, text string) {
	s.Broker.Idle()
	s.Broker.Fail(func(verb, name string) error {
		if verb == operation && strings.Contains(name, text) {
			return ErrInjected
		}
		return nil
	})
}

// pipe is a client's end of a simulated connection.
type pipe struct {
	net.Conn
	Sim    *Simulation
	Wire   *owingWire
	Served *rocketmq.Conn
	In     bytes.Buffer
}

type owingWire struct {
	*socket.Socketless
	Owed  int
	ended atomic.Bool
}

func (w *owingWire) Owe(n int) { w.Owed += n }

func (w *owingWire) End(error) { w.ended.Store(true) }

func (s *Server) newPipe() *pipe {
	at := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 10911}
	w := &owingWire{Socketless: socket.NewSocketless(socket.Info{ID: socket.NextID(), Local: at, Remote: at}, s.Broker.Now)}
	p := &pipe{Sim: s.Sim, Wire: w, Served: s.open(w).(*rocketmq.Conn)}
	s.Sim.pipes = append(s.Sim.pipes, p)
	return p
}

func (p *pipe) SetReadDeadline(time.Time) error { return nil }

func (p *pipe) Write(b []byte) (int, error) {
	p.Sim.Idle()
	p.Sim.paused(func() { p.Wire.Feed(p.Served, b) })
	p.Sim.Advance(0)
	return len(b), nil
}

func (p *pipe) Close() error {
	p.Sim.paused(func() { p.Wire.Close(p.Served) })
	p.Sim.Advance(0)
	return nil
}

// Readable reports whether the broker has sent something that was not read yet.
func (p *pipe) Readable() bool {
	p.Wire.Lock()
	defer p.Wire.Unlock()
	parts, _ := p.Wire.Out().Take(nil, nil)
	for _, part := range parts {
		p.In.Write(part)
	}
	return p.In.Len() > 0
}

func (p *pipe) Read(b []byte) (int, error) {
	for end := p.Sim.Now().Mono + 30*core.Second; !p.Readable(); p.Sim.Advance(SimulatedTick) {
		if p.Wire.ended.Load() {
			return 0, io.EOF
		}
		if p.Sim.Now().Mono > end {
			return 0, errors.New("no response within 30 simulated seconds")
		}
	}
	return p.In.Read(b)
}

func (r *Client) Pipe() *pipe { return r.Conn.(*pipe) }

// Equal fails the test unless two values are deeply equal.
func Equal(t *testing.T, what string, got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("%s: got %+v, want %+v", what, got, want)
	}
}

// hungStream is a stream whose reads and appends get no response.
type hungStream struct {
	sync.Mutex
	id      core.StreamID
	Appends []core.Append
}

type hangingLog struct {
	front.Log
	hung *hungStream
}

func (sim *Simulation) Log() front.Log { return hangingLog{sim.Broker.Log(), &sim.Hung} }

func (l hangingLog) Append(appends []core.Append) {
	l.hung.Lock()
	defer l.hung.Unlock()
	l.Log.Append(slices.DeleteFunc(slices.Clone(appends), func(a core.Append) bool {
		if a.Stream == l.hung.id {
			l.hung.Appends = append(l.hung.Appends, a)
		}
		return a.Stream == l.hung.id
	}))
}

func (l hangingLog) Read(r core.Read, done func([]core.ReadAnswer)) {
	l.hung.Lock()
	defer l.hung.Unlock()
	if r.Parts[0].Stream != l.hung.id {
		l.Log.Read(r, done)
	}
}

// Hang makes the reads and appends of a queue on broker-1 wait forever.
func (s *Server) Hang(topic string, queue int) {
	s.Sim.Hung.Lock()
	defer s.Sim.Hung.Unlock()
	s.Sim.Hung.id = s.Store.Queue(topic, topology.HomeGroup(1), queue).Stream.Load().ID
}

// TakeOver returns a new front end that replaces the running ones.
func (s *Server) TakeOver(t *testing.T) *Server {
	s.Sim.Fronts = nil
	return s.Beside(t, Options{})
}
