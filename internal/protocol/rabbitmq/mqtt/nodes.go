package mqtt

import (
	"context"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/core"
	codec "trine/internal/core/wire"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/mqtt/session"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
)

// A node with MQTT clients owns an empty stream that is named after its session.Node. Other nodes send their questions
// to that stream. The cluster deletes it when the node's process has ended or its suspension is over, which makes the
// wills of its clients due.
const nodePrefix = "amqp/mqtt/nodes/"

func nodeStream(node session.Node) string { return nodePrefix + strconv.FormatUint(uint64(node), 16) }

const (
	// peerTimeout is how long a takeover waits for a node that does not answer, but was not declared failed.
	peerTimeout = 5 * time.Second
	// peerPoll is how long one question to such a node waits.
	peerPoll = 250 * core.Millisecond
)

// nodes tracks the nodes that have MQTT clients.
type nodes struct {
	self atomic.Uint64 // a session.Node; it changes when its stream is deleted

	mu       sync.Mutex
	awaiting map[session.Node][]func()
}

// nodeQuestion asks a node to close a connection.
type nodeQuestion struct {
	conn   uint64
	reason wire.Reason
}

func (q *nodeQuestion) fields(c *codec.Coder) {
	codec.Uint(c, 1, &q.conn)
	codec.Uint(c, 2, &q.reason)
}

func (s *Server) self() session.Node { return session.Node(s.nodes.self.Load()) }

func (s *Server) nodeAlive(node session.Node) bool {
	return s.core.Streams().Lookup(nodeStream(node)) != nil
}

// withdrawNode deletes this node's stream.
func (s *Server) withdrawNode(ctx context.Context) {
	if own := s.core.Streams().Lookup(nodeStream(s.self())); own != nil {
		_ = retry(ctx, func() error {
			return front.AwaitDone(ctx, func(done func(error)) { s.core.Streams().Remove(own.Name, own.ID, done) })
		})
	}
}

func (s *Server) nodeChanged(stream *core.Stream, deleted bool) {
	number, err := strconv.ParseUint(strings.TrimPrefix(stream.Name, nodePrefix), 16, 64)
	if err != nil {
		return
	}
	if !deleted {
		if moved := len(stream.To) > 0 || stream.Members[0].Node != s.view.Here; moved && session.Node(number) == s.self() {
			// A drain moves it, and other nodes could no longer reach this node's clients.
			s.tasks.start(func() { s.withdrawNode(s.ctx) })
		}
		return
	}
	node := session.Node(number)
	own := s.nodes.self.CompareAndSwap(number, randomID())
	s.reportFailure(node)
	if s.discardEvictions(node); !own {
		return
	}
	for _, c := range s.connections() { // they have lost their sessions
		c.locked(func() {
			if c.owner.Node == node {
				c.close(wire.UseAnotherServer, "this node was drained or declared failed")
			}
		})
	}
}

// awaitFailure calls done once a node has failed or stopped.
func (s *Server) awaitFailure(node session.Node, done func()) {
	n := &s.nodes
	n.mu.Lock()
	if n.awaiting == nil {
		n.awaiting = map[session.Node][]func(){}
	}
	n.awaiting[node] = append(n.awaiting[node], done)
	n.mu.Unlock()
	s.tasks.start(func() {
		if s.sync(s.ctx) == nil && !s.nodeAlive(node) {
			s.reportFailure(node)
		}
	})
}

func (s *Server) reportFailure(node session.Node) {
	n := &s.nodes
	n.mu.Lock()
	waiting := n.awaiting[node]
	delete(n.awaiting, node)
	n.mu.Unlock()
	for _, done := range waiting {
		done()
	}
}

func (s *Server) answerNode(stream *core.Stream, body []byte, done func([]byte, error)) {
	var q nodeQuestion
	if err := codec.Decode(body, q.fields); err != nil {
		done(nil, err)
	} else if stream.Owner.Node != s.view.Here { // it was moved, and is about to be deleted
		done(nil, errUnavailable)
	} else {
		s.evictLocal(q.conn, q.reason, func() { done(nil, nil) })
	}
}

// askNode sends a question to the node that owns a stream, and waits briefly for its answer.
func (s *Server) askNode(ctx context.Context, stream *core.Stream, q nodeQuestion) error {
	question := core.Question{Stream: stream.ID, Body: codec.Append(nil, q.fields), WaitMax: peerPoll}
	if _, err := front.Await(ctx, func(done func([]byte, error)) { s.core.Log().Ask(question, done) }); err != nil {
		return errUnavailable
	}
	return nil
}
