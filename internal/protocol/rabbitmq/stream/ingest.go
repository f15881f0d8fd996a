package stream

import (
	"bytes"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/stream/wire"
	"trine/internal/service/auth"
)

// unconfirmedBytesMax is how much a connection may have published without confirmation before it has to wait.
const unconfirmedBytesMax = 4 << 20

// sharedMessageMin is the size from which a record may refer to its frame, which keeps the whole frame in memory.
const sharedMessageMin = 16 << 10

// ingest is the publishing state of a connection. A Publish frame can pause between two entries, because its messages
// may need far more memory than the frame.
type ingest struct {
	publisher *publisher   // of the unfinished frame; nil: none
	entries   wire.Entries // the rest of that frame
	copied    bool         // entries no longer refers to the input buffer
	ownsFrame bool         // the memory of the frame is never overwritten

	dirty       []*publisher // that may have a batch to submit
	unconfirmed int          // bytes of all publishers
	unpacked    int          // bytes that were decompressed with the lock held, since it was last released
	unpacking   bool         // an entry is being decompressed without the lock
	authorizing bool         // the frame waits for the decision of an authorization backend
	querying    bool         // a publisher needs checkQueries

	awaited   *int // the count of unconfirmed bytes for which onDrained waits
	onDrained func()
}

// paused reports whether the unfinished frame has to wait.
func (in *ingest) paused() bool {
	return in.unpacking || in.authorizing || in.publisher != nil && in.unconfirmed >= unconfirmedBytesMax
}

// publish starts to handle a Publish frame.
func (c *conn) publish(m *wire.Command) error {
	if err := wire.CheckEntries(m); err != nil {
		return err
	}
	in := &c.ingest
	in.entries, in.copied = wire.NewEntries(m.Data, m.Version), false
	if in.publisher = c.publishers[m.ID]; in.publisher == nil {
		c.refuseEntries(m.ID, wire.PublisherDoesNotExist)
	} else {
		c.awaitDecision(in.publisher)
		c.continuePublish()
	}
	return nil
}

// awaitDecision pauses the frame if the connection has no recent decision of its authorization backend. The append
// then applies the decision. If the backend fails, the client must declare the publisher again.
func (c *conn) awaitDecision(p *publisher) {
	if !c.Rights().Delegated() {
		return
	}
	err := c.Rights().May(acl.Write, auth.Queue, p.queue.Name)
	if auth.PendingIn(err) == nil {
		return
	}
	c.ingest.authorizing = true
	resume := func() {
		c.ingest.authorizing = false
		c.resume()
	}
	c.channel.RetryOrFail(err, resume, func(err error) {
		if !p.closed {
			c.RecordRefusal("Publish", err)
			c.refuseEntries(p.id, codeOf(err))
			c.endStream(p.queue.Name)
		}
		resume()
	})
}

// continuePublish adds entries of the unfinished frame to batches, until it ends or pauses.
func (c *conn) continuePublish() {
	in, p := &c.ingest, c.ingest.publisher
	var e wire.Entry
	for !p.closed && !in.paused() && in.entries.Next(&e) {
		switch {
		case e.Batch:
			c.publishBatch(p, &e)
		case len(e.Data) > c.Limits.MessageMax:
			p.refuse(e.ID, "message has %d bytes, but max_message_size is %d", len(e.Data), c.Limits.MessageMax)
		default:
			b, data := p.openBatch(), e.Data
			if !in.ownsFrame || len(data) < sharedMessageMin {
				data = b.copyOf(data, len(in.entries.Rest()))
			}
			p.add(b, data, e.Filter)
			p.endEntry(b, e.ID)
		}
	}
	if p.closed {
		c.refuseEntries(p.id, wire.PublisherDoesNotExist)
	}
	switch rest := in.entries.Rest(); {
	case len(rest) == 0:
		in.publisher, in.entries = nil, wire.Entries{}
	case !in.copied:
		in.entries.SetRest(bytes.Clone(rest))
		in.copied = true
	}
}

// refuseEntries fails the rest of a frame.
func (c *conn) refuseEntries(publisher uint8, code wire.Code) {
	var ids []uint64
	for e := new(wire.Entry); c.ingest.entries.Next(e); {
		ids = append(ids, e.ID)
	}
	if c.stage == running {
		c.sendErrors(publisher, ids, code)
	}
}

// refuse fails an invalid entry.
func (p *publisher) refuse(id uint64, format string, args ...any) {
	p.conn.RecordRefusal("Publish", wire.Errorf(wire.PreconditionFailed, format, args...))
	p.conn.sendErrors(p.id, []uint64{id}, wire.PreconditionFailed)
}

// flushPublishers submits all batches.
func (c *conn) flushPublishers() {
	in := &c.ingest
	for _, p := range in.dirty {
		p.submit()
	}
	in.dirty = core.Emptied(in.dirty)
}

// addUnconfirmed changes the count of unconfirmed bytes, and continues what has waited for it to fall.
func (c *conn) addUnconfirmed(n int) {
	in := &c.ingest
	wasPaused := in.paused()
	in.unconfirmed += n
	c.server.unconfirmed.Add(int64(n))
	if wasPaused && !in.paused() {
		c.resume()
	}
	if in.onDrained != nil && *in.awaited == 0 {
		c.later(in.onDrained)
		in.onDrained = nil
	}
}

// afterConfirms calls fn once a count of unconfirmed bytes is zero. The caller must block later commands until then.
func (c *conn) afterConfirms(unconfirmed *int, fn func()) {
	if c.flushPublishers(); *unconfirmed == 0 {
		fn()
		return
	}
	c.ingest.awaited, c.ingest.onDrained = unconfirmed, fn
}
