package stream

import (
	"bytes"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/stream/wire"
)

const (
	// unpackInlineMax limits what a connection decompresses while it holds its lock, which the event loop may need.
	unpackInlineMax = 128 << 10
	// memoryRetry is how often a sub-entry batch that waits for memory tries again.
	memoryRetry = 10 * core.Millisecond
)

// publishBatch stores the messages of a sub-entry batch as separate records, because each has its own offset.
func (c *conn) publishBatch(p *publisher, e *wire.Entry) {
	codec, size := record.Codec(e.Codec), e.Size
	if codec == record.None {
		size = len(e.Data)
	}
	switch {
	case e.Filter != nil:
		p.refuse(e.ID, "a sub-entry batch cannot have a filter value")
	case codec > record.Zstd:
		p.refuse(e.ID, "sub-entry batch has the unknown compression type %d", e.Codec)
	case size > c.Limits.MessageMax:
		p.refuse(e.ID, "sub-entry batch has %d bytes uncompressed, but max_message_size is %d", size, c.Limits.MessageMax)
	case e.Messages == 0 || 4*e.Messages > size:
		p.refuse(e.ID, "invalid sub-entry batch: %d messages in %d bytes", e.Messages, size)
	case codec == record.None:
		p.addUnpacked(e, e.Data, nil)
	case c.ingest.unpacked+size <= unpackInlineMax:
		c.ingest.unpacked += size
		data, err := unpack(e)
		p.addUnpacked(e, data, err)
	default:
		kept := *e
		kept.Data = bytes.Clone(e.Data)
		c.ingest.unpacking = true
		c.unpackInBackground(p, &kept)
	}
}

func unpack(e *wire.Entry) ([]byte, error) {
	coder := coders.Get().(*record.Coder)
	defer coders.Put(coder)
	data := make([]byte, e.Size)
	return data, coder.UnpackInto(data, record.Codec(e.Codec), e.Data)
}

// unpackInBackground decompresses a batch without the lock, once the memory budget allows it. It does not wait if
// little is unconfirmed on the whole node, because the budget may then be taken up by input that waits itself.
func (c *conn) unpackInBackground(p *publisher, e *wire.Entry) {
	s := c.server
	if s.opts.Budget.Short() && s.unconfirmed.Load() >= unconfirmedBytesMax {
		c.after(memoryRetry, func() { c.unpackInBackground(p, e) })
		return
	}
	c.w.Owe(e.Size)
	s.unconfirmed.Add(int64(e.Size))
	go func() {
		defer socket.CloseOnPanic(c.w)
		defer s.unconfirmed.Add(int64(-e.Size))
		s.unpackSlots <- struct{}{}
		defer func() { <-s.unpackSlots }()
		data, err := unpack(e)
		c.locked(func() {
			c.ingest.unpacking = false
			if !p.closed {
				p.addUnpacked(e, data, err)
			} else if c.stage == running {
				c.sendErrors(p.id, []uint64{e.ID}, wire.PublisherDoesNotExist)
			}
			c.process(c.in)
			c.w.Owe(-e.Size)
		})
	}()
}

// addUnpacked adds the uncompressed contents of a sub-entry batch, or refuses it. It keeps decompressed data.
func (p *publisher) addUnpacked(e *wire.Entry, data []byte, err error) {
	if err != nil {
		p.refuse(e.ID, "failed to decompress a sub-entry batch to its declared %d bytes: %v", e.Size, err)
		return
	}
	if !wire.CheckBatch(data, e.Messages) {
		p.refuse(e.ID, "invalid sub-entry batch: it does not consist of %d messages", e.Messages)
		return
	}
	b := p.openBatch()
	if record.Codec(e.Codec) == record.None {
		data = b.copyOf(data, len(p.conn.ingest.entries.Rest()))
	}
	for message, rest, ok := wire.CutMessage(data); ok; message, rest, ok = wire.CutMessage(rest) {
		p.add(b, message, nil)
	}
	p.endEntry(b, e.ID)
}
