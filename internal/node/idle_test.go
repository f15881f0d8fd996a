package node

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard"
	wire "trine/internal/peerwire"
)

var errInjected = errors.New("injected failure")

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// check compares two values by their default format, so want may be the text of got.
func check(t *testing.T, what string, got, want any) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// checkError requires an error that contains a text, or none if the text is empty.
func checkError(t *testing.T, what string, err error, text string) {
	t.Helper()
	if (err == nil) != (text == "") || err != nil && !strings.Contains(err.Error(), text) {
		t.Errorf("%s: got the error %v, want %q", what, err, text)
	}
}

// list formats values with spaces between them.
func list(values ...any) string { return strings.TrimSpace(fmt.Sprintln(values...)) }

// signaled takes a pending signal, and reports whether there was one.
func signaled(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// background calls fn on another goroutine, and returns a channel that is closed when it has returned.
func background(fn func()) <-chan struct{} {
	done := make(chan struct{})
	go func() { defer close(done); fn() }()
	return done
}

// idle returns a node without goroutines, so that a test performs each step itself. Its default ID is 2.
func idle(t *testing.T, s setup) *member {
	t.Helper()
	if s.id == 0 {
		s.id = 2
	}
	m := &member{logged: &lines{}}
	m.Node = newNode(m.configure(t, s))
	t.Cleanup(func() { m.Close() })
	report, err := m.open()
	must(t, err)
	all, _ := m.cfg.newShard(shard.Config{})
	m.loops.attach(all)
	m.loops.barrier.Store(false)
	m.cluster.Store(report.Cluster)
	return m
}

// takeEvents empties the inbox of an idle node's control loop.
func (m *member) takeEvents() []shard.Event {
	l := m.loops.control
	l.take(false)
	es := l.batch.events
	l.batch = batch{}
	return es
}

// queued is like takeEvents, but describes the events.
func (m *member) queued() string {
	var texts []string
	for _, e := range m.takeEvents() {
		texts = append(texts, describe(e))
	}
	return strings.Join(texts, ", ")
}

// logCount returns how often a text has been logged.
func (m *member) logCount(text string) int { return strings.Count(m.logged.text(), text) }

func process(id core.NodeID, incarnation core.Incarnation) core.Peer {
	return core.Peer{Node: id, Disk: 100 + core.DiskID(id), Incarnation: incarnation}
}

// helloFrom returns a Hello that the other nodes of the default cluster accept.
func helloFrom(id core.NodeID, purpose wire.Purpose) wire.Hello {
	return wire.Hello{Oldest: wire.VersionMin, Newest: wire.Version, Cluster: 5, Peer: process(id, 1), Purpose: purpose,
		Knows: core.ClusterVersion}
}

// addPeer adds a peer that no goroutine dials.
func (m *member) addPeer(id core.NodeID, address string) *peer {
	m.peers.all[id] = &peer{n: m.Node, id: id, address: address, kick: make(chan struct{}, 1)}
	return m.peers.all[id]
}

// pipeLink returns a link that has not been started, and the far ends of its connections.
func (p *peer) pipeLink(t *testing.T, incarnation core.Incarnation, bulk int) (k *link, far []*memConn) {
	var conns []net.Conn
	for range 1 + bulk {
		near, other := pipe(t)
		conns, far = append(conns, near), append(far, other)
	}
	h := helloFrom(p.id, wire.ForControl)
	h.Peer.Incarnation = incarnation
	return newLink(p.n, p, h, 0, conns), far
}

// addLink adds a peer with a link that is up, but has no goroutines.
func (m *member) addLink(t *testing.T, id core.NodeID, bulk int) (*link, []*memConn) {
	p := m.addPeer(id, "")
	k, far := p.pipeLink(t, 1, bulk)
	p.link, p.last, m.loops.links[id] = k, k.peer, k
	return k, far
}

func (m *member) setNodes(nodes ...core.NodeInfo) { m.view.publish(&shard.View{Nodes: nodes}) }
