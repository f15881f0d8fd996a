package model

import (
	"encoding/json"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/forward"
	"trine/internal/util/uptime"
)

// A client that declares a transient queue of a suspended node cannot know whether that node has paused or failed. The
// declaration first waits, so that a short pause has no effect. It then replaces the queue, so that the applications of
// a failed machine can continue. The successor gets the bindings, and also the messages if the node returns in time.

const (
	takeoverDelay        = 3 * time.Second // from the start of the suspension
	takeoverPollInterval = 50 * time.Millisecond

	// successorWait is how long the messages of a replaced queue wait for the new one to be created.
	successorWait = time.Minute
)

var (
	errNoSuccessor = core.Fail("forward", core.Unavailable, "the queue that replaces it does not exist yet")
	errNotRejoined = core.Fail("forward", core.Unavailable, "this node has not rejoined the cluster yet")
)

// suspensions records when this node learned of each suspension. It is safe for concurrent use.
type suspensions struct {
	mu    sync.Mutex
	since map[string]time.Time // by core.SuspensionKey
}

func (s *suspensions) changed(documents []core.Document) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.since == nil {
		s.since = map[string]time.Time{}
	}
	for _, d := range documents {
		if s.since[d.Key] = uptime.Now(); d.Value == nil {
			delete(s.since, d.Key)
		}
	}
}

// isRecent reports whether a suspension has lasted less than takeoverDelay.
func (s *suspensions) isRecent(key string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	since, known := s.since[key]
	return !known || uptime.Since(since) < takeoverDelay
}

// takeOver continues the declaration of a non-exclusive queue that belongs to a suspended node.
func (d *queueDeclaration) takeOver(q *Queue, condition core.Change) error {
	b := d.client.broker
	if b.suspended.isRecent(condition.Key) {
		resume := d.await()
		var poll func()
		poll = func() {
			if _, suspended := b.claim(q); suspended && b.suspended.isRecent(condition.Key) && !b.closed.Load() {
				time.AfterFunc(takeoverPollInterval, poll)
				return
			}
			resume(func() error { return d.afterSync(d.start) })
		}
		time.AfterFunc(takeoverPollInterval, poll)
		return nil
	}
	first, bindings := true, b.view.BindingsTo(q) // after a conflict, the owner may be back
	return d.update(func(tx *front.Tx) error {
		if s := b.core.Streams().Lookup(q.Stream.Name); first && s != nil && s.ID == q.Stream.ID {
			changes := b.view.RemoveQueue(tx, q)
			if s.Queue != nil && b.core.Cluster().Version() >= core.SafeDefaultsVersion {
				changes[0] = s.ToReplaced(b.opts.Clock().Wall)
			}
			tx.Apply(append(changes, condition)...)
		}
		first = false
		return nil
	}, func(replaced bool) error {
		if replaced {
			d.inherited = bindings
		}
		return d.afterSync(d.start)
	})
}

// restoreBindings copies to q the bindings of the queue that this declaration has replaced, and then runs step.
func (d *queueDeclaration) restoreBindings(q *Queue, step func() error) error {
	bindings, view := d.inherited, d.client.broker.view
	if d.inherited = nil; len(bindings) == 0 {
		return step()
	}
	return d.update(func(tx *front.Tx) error {
		for key, doc := range bindings {
			if x := view.Exchange(q.VHost, doc.Source); x == nil || x.Revision != doc.SourceRevision || view.Bound(q.VHost, key) {
				continue
			}
			doc.Stream = q.Stream.ID
			value, err := json.Marshal(doc)
			if err != nil {
				return err
			}
			tx.Overwrite(core.Change{Key: key, Value: value, Owner: q.Stream.Owner})
		}
		return readVHost(tx, q.VHost)
	}, func(bool) error { return step() })
}

// passToSuccessor moves a message of a replaced queue to the queue that has its name now.
func (f *forwarder) passToSuccessor(fw *core.Forward, done func(error)) {
	remnant, _ := core.ParseRemnant(fw.Stream.Name)
	vhost, name, _ := topology.CutName(remnant.Queue, topology.StreamPrefix)
	now := f.clock().Wall
	switch q := f.view.Queue(vhost, name); {
	case fw.Stream.Leader == 0: // rejoining starts a new leadership, which would send the message again
		done(errNotRejoined)
	case q != nil:
		r := fw.Record
		message.MarkRedelivered(&r)
		f.sender.Send(fw, []forward.Target{targetOf(q, r, now)}, done)
	case now-remnant.DeletedAt < core.Stamp(successorWait.Milliseconds()):
		done(errNoSuccessor)
	default: // a client has deleted it
		done(nil)
	}
}
