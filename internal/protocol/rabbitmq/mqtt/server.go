package mqtt

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/socket"
	"trine/internal/front/statemachine/host"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/mqtt/session"
	"trine/internal/protocol/rabbitmq/mqtt/settings"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/util/ctxtime"
)

const (
	// requestTimeout limits a step that needs other nodes. It is longer than a failover.
	requestTimeout = 30 * time.Second
	// closeTimeout is how long a stopping node tries to record that its clients have disconnected.
	closeTimeout = 3 * time.Second
	// majorityWait is how long a CONNECT waits on a node without a majority.
	majorityWait = 3 * time.Second
)

// Server serves MQTT on one node. It also runs the state machines on the streams that the node leads, so every node
// needs one. It is safe for concurrent use.
type Server struct {
	retainedReads retainedReads

	broker   *model.Broker
	core     front.Core
	disk     front.LocalStore
	view     *topology.View
	settings settings.MQTT
	exchange []byte // settings.Exchange
	clock    func() core.Now
	log      *slog.Logger

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	timers front.Timers
	tasks  tasks

	evictions   evictions
	localQueues localQueues

	registry *host.Hosts
	nodes    nodes
	groups   groups
	pieces   pieces
	creation rounds        // of the registry's streams and the node's own stream
	outboxes chan struct{} // limits the outboxes that are published at the same time

	assignments        sync.Map // of *assignments, by the name of a global parameter
	droppedQoS0, wills atomic.Uint64

	mu       sync.Mutex
	conns    map[uint64]*conn // those that may own a session, by ID
	agents   map[string]*agent
	retained map[core.StreamID]*host.Hosts
}

// New returns a Server that follows the cluster metadata. It creates nothing until a client connects.
func New(b *model.Broker, disk front.LocalStore, config settings.MQTT) *Server {
	s := &Server{broker: b, core: b.Core(), disk: disk, view: b.View(), settings: config, exchange: []byte(config.Exchange),
		clock: b.Clock(), log: b.Log().With("front", "mqtt"), outboxes: make(chan struct{}, outboxesMax),
		conns: map[uint64]*conn{}, agents: map[string]*agent{}, retained: map[core.StreamID]*host.Hosts{}}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.view.SetMQTTExchange(config.Exchange)
	s.nodes.self.Store(randomID())
	s.evictions.stored, s.evictions.pending = map[session.Owner]bool{}, map[string][]byte{}
	s.registry = s.newRegistry()
	s.core.Streams().Watch(nodePrefix, s.nodeChanged)
	s.core.Streams().Watch(registryPrefix, s.registryChanged)
	s.core.Streams().Watch(topology.RetainedPrefix, s.retainedChanged)
	s.core.Cluster().Watch(sharedPrefix, s.groupsChanged)
	s.core.Cluster().Watch(evictionPrefix, s.evictionsChanged)
	b.OnVHostDeleted(s.vhostDeleted)
	s.core.OnAsk(nodePrefix, s.answerNode)
	s.core.OnAsk(registryPrefix, s.assemble(s.answerRegistry))
	s.core.OnAsk(topology.RetainedPrefix, s.assemble(s.answerRetained))
	return s
}

// Open returns the protocol's side of a new connection.
func (s *Server) Open(w socket.Wire) socket.Conn {
	c := &conn{server: s, wire: w}
	c.Client = s.broker.Connect(w, model.MQTT311, c)
	return c
}

// Close stops the server, and waits for its goroutines. Call it after the listeners have closed their connections.
func (s *Server) Close() {
	ctx, cancel := context.WithTimeout(s.ctx, closeTimeout)
	defer cancel()
	_ = retry(ctx, func() error {
		if len(s.connections()) > 0 && !s.isolated() {
			return errUnavailable
		}
		return nil
	})
	if !s.isolated() {
		s.withdrawNode(ctx) // the registry then disconnects the remaining sessions
	}
	s.cancel()
	s.registry.Close()
	s.mu.Lock()
	for _, h := range s.retained {
		h.Close()
	}
	agents := slices.Collect(maps.Values(s.agents))
	s.mu.Unlock()
	s.timers.Close()
	s.tasks.wait()
	for _, a := range agents {
		a.locked(a.publisher.Close) // it would retry unavailable queues forever
	}
}

// tasks counts a server's goroutines. Unlike with a sync.WaitGroup, an event loop may start one during wait.
type tasks struct {
	mu      sync.Mutex
	running int
	none    sync.Cond
}

// start calls do on a new goroutine. do must return soon after the server's context has ended.
func (t *tasks) start(do func()) {
	t.mu.Lock()
	t.running++
	t.mu.Unlock()
	go func() {
		defer t.finish()
		do()
	}()
}

func (t *tasks) finish() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.running--; t.running == 0 {
		t.none.Broadcast()
	}
}

func (t *tasks) wait() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for t.none.L = &t.mu; t.running > 0; {
		t.none.Wait()
	}
}

func (s *Server) isolated() bool { return front.LacksMajority(front.SelfIn(s.core.Cluster().Nodes())) }

// awaitMajority fails if this node stays isolated for longer than an election takes.
func (s *Server) awaitMajority(ctx context.Context) error {
	for waited := time.Duration(0); s.isolated(); waited += retryPauseMax { // a stall of this process does not count
		if waited >= majorityWait || ctxtime.Sleep(ctx, retryPauseMax) != nil {
			return violation(wire.ServerUnavailable, "this node cannot reach a majority of the cluster")
		}
	}
	return nil
}

func (s *Server) connections() []*conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.conns))
}

// connection returns the connection of an owner, or nil if it has ended.
func (s *Server) connection(o session.Owner) *conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.conns[o.Conn]
}

// later calls do on another goroutine at the given time, unless the server is closed before.
func (s *Server) later(at core.Time, do func()) { s.timers.At(s.clock().Mono, at, do) }

// randomID returns a number other than 0.
func randomID() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // it does not fail
	return max(binary.LittleEndian.Uint64(b[:]), 1)
}
