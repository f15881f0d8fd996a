package rocketmq

import (
	"bytes"
	"errors"
	"io"
	"net"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/topology"
)

// simulation runs front ends without sockets. Its clock advances only while the test sleeps or waits for a response,
// so delays cost no real time, and a stalled machine changes no result.
type simulation struct {
	*fronttest.Broker
	fronts    []*Front
	pipes     []*pipe
	syncFails atomic.Bool
	hung      hungStream
}

var errInjected = core.Fail("test", core.Unavailable, "injected")

// simulate is like serve. Use the result's sleep and await instead of time.Sleep and await.
func simulate(t *testing.T, o Options, with ...fronttest.Option) *served {
	sim := &simulation{Broker: fronttest.New(with...)}
	t.Cleanup(sim.Close)
	nodes := sim.Cluster().Nodes()
	for i := range nodes {
		nodes[i].Addresses = map[string]string{topology.AddressName: "127.0.0." + itoa(i+1) + ":10911"}
	}
	sim.SetNodes(nodes)
	return sim.start(t, o)
}

func (sim *simulation) start(t *testing.T, o Options) *served {
	s := &served{broker: sim.Broker, addr: "127.0.0.1:10911", sim: sim}
	sim.paused(func() { s.Front = New(sim, o) })
	t.Cleanup(s.Close)
	sim.fronts = append(sim.fronts, s.Front)
	sim.advance(0)
	return s
}

func (sim *simulation) Cluster() front.Cluster { return faultyCluster{sim.Broker.Cluster(), sim} }

type faultyCluster struct {
	front.Cluster
	sim *simulation
}

func (c faultyCluster) Sync(done func(error)) { c.SyncFor(0, done) }

func (c faultyCluster) SyncFor(_ core.StreamID, done func(error)) {
	c.Cluster.Sync(func(err error) {
		if c.sim.syncFails.Load() {
			err = errInjected
		}
		done(err)
	})
}

// paused calls do while the broker is stopped, so that the callbacks that do causes always run after it.
func (sim *simulation) paused(do func()) {
	resume := make(chan struct{})
	sim.Broker.Cluster().Sync(func(error) { <-resume })
	defer close(resume)
	do()
}

// advance moves the clock, and ticks until no timer is due.
func (sim *simulation) advance(d time.Duration) {
	sim.Advance(d)
	for due := true; due; {
		now := sim.Now()
		sim.paused(func() {
			for _, f := range sim.fronts {
				f.Tick(now)
			}
			for _, p := range sim.pipes {
				p.conn.Locked(func(now core.Now) { p.conn.Tick(now) })
			}
		})
		sim.Idle()
		due = slices.ContainsFunc(sim.fronts, func(f *Front) bool {
			f.timeMu.Lock()
			defer f.timeMu.Unlock()
			return slices.ContainsFunc(f.timers, func(l timer) bool { return l.at <= now.Mono })
		})
	}
}

const simulatedTick = 20 * time.Millisecond

func (s *served) sleep(d time.Duration) {
	if s.sim == nil {
		time.Sleep(d)
		return
	}
	for ; d > 0; d -= simulatedTick {
		s.sim.advance(min(d, simulatedTick))
	}
}

func (s *served) await(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(30 * time.Second); !ok(); s.sleep(simulatedTick) {
		if time.Now().After(end) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// failOn makes an operation of the broker fail for the streams or documents whose names contain a text.
func (s *served) failOn(operation, text string) {
	s.broker.Idle()
	s.broker.Fail(func(verb, name string) error {
		if verb == operation && strings.Contains(name, text) {
			return errInjected
		}
		return nil
	})
}

// pipe is a client's end of a simulated connection.
type pipe struct {
	net.Conn
	sim  *simulation
	wire *owingWire
	conn *Conn
	in   bytes.Buffer
}

type owingWire struct {
	*socket.Socketless
	owed  int
	ended atomic.Bool
}

func (w *owingWire) Owe(n int) { w.owed += n }
func (w *owingWire) End(error) { w.ended.Store(true) }

func (s *served) pipe() *pipe {
	at := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 10911}
	w := &owingWire{Socketless: socket.NewSocketless(socket.Info{ID: socket.NextID(), Local: at, Remote: at}, s.broker.Now)}
	p := &pipe{sim: s.sim, wire: w, conn: s.open(w).(*Conn)}
	s.sim.pipes = append(s.sim.pipes, p)
	return p
}

func (p *pipe) SetReadDeadline(time.Time) error { return nil }

func (p *pipe) Write(b []byte) (int, error) {
	p.sim.Idle()
	p.sim.paused(func() { p.wire.Feed(p.conn, b) })
	p.sim.advance(0)
	return len(b), nil
}

func (p *pipe) Close() error {
	p.sim.paused(func() { p.wire.Close(p.conn) })
	p.sim.advance(0)
	return nil
}

// readable reports whether the broker has sent something that was not read yet.
func (p *pipe) readable() bool {
	p.wire.Lock()
	defer p.wire.Unlock()
	parts, _ := p.wire.Out().Take(nil, nil)
	for _, part := range parts {
		p.in.Write(part)
	}
	return p.in.Len() > 0
}

func (p *pipe) Read(b []byte) (int, error) {
	for end := p.sim.Now().Mono + 30*core.Second; !p.readable(); p.sim.advance(simulatedTick) {
		if p.wire.ended.Load() {
			return 0, io.EOF
		}
		if p.sim.Now().Mono > end {
			return 0, errors.New("no response within 30 simulated seconds")
		}
	}
	return p.in.Read(b)
}

func (r *raw) pipe() *pipe { return r.c.(*pipe) }

func equal(t *testing.T, what string, got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("%s: got %+v, want %+v", what, got, want)
	}
}
