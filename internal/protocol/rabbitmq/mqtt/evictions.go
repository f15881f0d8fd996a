package mqtt

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/mqtt/session"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
	"trine/internal/util/ctxtime"
)

// An eviction closes a connection that has lost its session. Normally, that is a question to the connection's node. If
// that node is suspended or unreachable, the eviction becomes a document in the cluster metadata, which reaches it
// through other nodes or when it returns:
//
//	amqp/mqtt/evictions/NODE/CONNECTION   the reason code, as a decimal number
//
// The node deletes the document once the connection has released its session. If the node has ended, the others do so.
const (
	evictionPrefix = "amqp/mqtt/evictions/"
	evictionFormat = evictionPrefix + "%x/%x"

	// evictionBatchMax limits the documents of one metadata change.
	evictionBatchMax = 1000
)

func evictionKey(o session.Owner) string { return fmt.Sprintf(evictionFormat, uint64(o.Node), o.Conn) }

// evictions tracks the documents. Their changes are combined, because all clients of a node may move at once.
type evictions struct {
	writes rounds

	mu      sync.Mutex
	stored  map[session.Owner]bool
	pending map[string][]byte // not written yet, by key; a nil value deletes the document
}

// evict closes a connection on any node, and waits until that has updated its session. It does not wait for a node that
// was declared failed. If the node does not answer in time, evict returns and keeps trying in the background.
func (s *Server) evict(ctx context.Context, o session.Owner, reason wire.Reason) {
	done := make(chan struct{})
	s.tasks.start(func() {
		defer close(done)
		ctx, cancel := context.WithTimeout(s.ctx, 10*requestTimeout)
		defer cancel()
		if s.nodeAlive(o.Node) || s.sync(ctx) == nil {
			_ = retry(ctx, func() error { return s.tryEvict(ctx, o, reason) })
		}
	})
	select {
	case <-done:
	case <-ctx.Done():
	case <-time.After(peerTimeout):
	}
}

// tryEvict makes one attempt to close a connection.
func (s *Server) tryEvict(ctx context.Context, o session.Owner, reason wire.Reason) error {
	stream := s.core.Streams().Lookup(nodeStream(o.Node))
	if stream == nil {
		return nil
	}
	n := s.processOf(stream)
	if n.Self || n.Reachable() {
		return s.askNode(ctx, stream, nodeQuestion{o.Conn, reason})
	}
	key := evictionKey(o)
	if err := s.writeEviction(ctx, key, strconv.AppendInt(nil, int64(reason), 10)); err != nil {
		return errUnavailable
	}
	return retry(ctx, func() error {
		if _, open := s.core.Cluster().Get(key); open && s.processOf(stream).Alive {
			return errUnavailable
		}
		return nil
	})
}

// processOf describes the process that owns a stream. It returns the zero value if another one has replaced it.
func (s *Server) processOf(stream *core.Stream) core.NodeInfo {
	for _, n := range s.core.Cluster().Nodes() {
		if n.Node == stream.Owner.Node && n.Incarnation == stream.Owner.Incarnation {
			return n
		}
	}
	return core.NodeInfo{}
}

// writeEviction stores a document, or deletes it if value is nil.
func (s *Server) writeEviction(ctx context.Context, key string, value []byte) error {
	e := &s.evictions
	e.mu.Lock()
	e.pending[key] = value
	e.mu.Unlock()
	return e.writes.join(ctx, s, s.flushEvictions)
}

// flushEvictions writes the pending changes. Those that fail stay pending.
func (s *Server) flushEvictions(ctx context.Context) error {
	e := &s.evictions
	var all []core.Change
	e.mu.Lock()
	for key, value := range e.pending {
		all = append(all, core.Change{Key: key, Value: value})
	}
	e.mu.Unlock()
	for batch := range slices.Chunk(all, evictionBatchMax) {
		if err := s.change(ctx, func(tx *front.Tx) { tx.Apply(batch...) }); err != nil {
			return err
		}
		e.mu.Lock()
		for _, c := range batch {
			if slices.Equal(e.pending[c.Key], c.Value) {
				delete(e.pending, c.Key)
			}
		}
		e.mu.Unlock()
	}
	return nil
}

// deleteEviction deletes a document in the background.
func (s *Server) deleteEviction(o session.Owner) {
	s.tasks.start(func() {
		for s.writeEviction(s.ctx, evictionKey(o), nil) != nil && ctxtime.Sleep(s.ctx, time.Second) == nil {
		}
	})
}

func (s *Server) evictionsChanged(docs []core.Document) {
	e := &s.evictions
	for _, d := range docs {
		var o session.Owner
		if _, err := fmt.Sscanf(d.Key, evictionFormat, &o.Node, &o.Conn); err != nil {
			continue
		}
		e.mu.Lock()
		if e.stored[o] = true; d.Value == nil {
			delete(e.stored, o)
		}
		e.mu.Unlock()
		switch {
		case d.Value == nil:
		case o.Node == s.self():
			reason, _ := strconv.Atoi(string(d.Value)) // written by tryEvict
			s.evictLocal(o.Conn, wire.Reason(reason), func() { s.deleteEviction(o) })
		case !s.nodeAlive(o.Node):
			s.deleteEviction(o)
		}
	}
}

// evictLocal closes a connection of this node if it is still open, and calls done once it has released its session.
func (s *Server) evictLocal(id uint64, reason wire.Reason, done func()) {
	if c := s.connection(session.Owner{Conn: id}); c != nil {
		c.locked(func() { c.evict(reason, done) })
	} else {
		done()
	}
}

// discardEvictions deletes the documents of a node that has ended.
func (s *Server) discardEvictions(node session.Node) {
	e := &s.evictions
	e.mu.Lock()
	defer e.mu.Unlock()
	for o := range e.stored {
		if o.Node == node {
			s.deleteEviction(o)
		}
	}
}
