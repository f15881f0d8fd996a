package peerwire

import (
	"bytes"
	"encoding/binary"
	"slices"

	"trine/internal/core"
	"trine/internal/core/pace"
)

// fragmentMax is the payload of a full fragment.
const fragmentMax = BulkMax - HeaderSize

// Interleaves reports whether a connection may carry fragments, between which other messages pass.
func Interleaves(l core.Lane) bool { return l == core.LaneBulk }

// A SendQueue holds the messages that wait for one connection. If the connection [Interleaves], it sends its large
// messages one after another in fragments, and lets small messages pass them. Messages with the same [pace.OrderKey]
// keep their order.
//
// Add and Take are cheap, so that they can run under a lock. [Batch.Seal] does the remaining work, and needs no lock.
type SendQueue struct {
	Version uint8
	Lane    core.Lane
	Limit   int // of one message; 0 means MessageMax

	ready Buffer // the messages that wait for no large one
	large []*largeMessage
	size  int
}

// largeMessage is a message that is sent in fragments. The fields size and sealer belong to Batch.Seal.
type largeMessage struct {
	key       uint64
	blocksAll bool   // it or one of its followers must stay in order with all messages
	followers Buffer // the small messages that must not pass it
	left      int    // bytes that have not been taken

	size   int // 0 once it has been announced
	sealer sealer
}

// Len returns the size of all that has not been taken.
func (q *SendQueue) Len() int { return q.size }

// Add is like [Buffer.Add].
func (q *SendQueue) Add(m core.Message) error {
	b, blocker := &q.ready, q.blocker(m)
	if blocker != nil {
		b = &blocker.followers
	}
	before, start, references := b.size, len(b.coder.b), len(b.coder.references)
	b.Limit = q.Limit
	if err := b.Add(m); err != nil {
		return err
	}
	size := b.size - before - HeaderSize
	if size < pace.LargeBytes || !Interleaves(q.Lane) {
		q.size += HeaderSize + size
		if blocker != nil {
			_, single := pace.OrderKey(m)
			blocker.blocksAll = blocker.blocksAll || !single
		}
		return nil
	}
	key, single := pace.OrderKey(m)
	q.large = append(q.large, &largeMessage{key: key, blocksAll: !single, left: size, size: size,
		sealer: b.removeLast(start, references)})
	b.size, q.size = before, q.size+size
	return nil
}

// blocker returns the last large message that m must not pass, or nil.
func (q *SendQueue) blocker(m core.Message) *largeMessage {
	if len(q.large) == 0 {
		return nil
	}
	key, single := pace.OrderKey(m)
	for _, l := range slices.Backward(q.large) {
		if !single || l.blocksAll || l.key == key {
			return l
		}
	}
	return nil
}

// removeLast removes the message that begins at the given byte and reference, and returns a sealer for its payload.
func (b *Buffer) removeLast(start, references int) sealer {
	c := &b.coder
	s := sealer{encoded: c.b[start+HeaderSize:], references: slices.Clone(c.references[references:])}
	for i := range s.references {
		s.references[i].at -= start + HeaderSize
	}
	c.b, c.references = c.b[:start], slices.Delete(c.references, references, len(c.references))
	if len(s.encoded) < start { // they must not share memory, so the smaller one is copied
		s.encoded = bytes.Clone(s.encoded)
	} else {
		c.b = bytes.Clone(c.b)
	}
	return s
}

// Take moves the next write's share of the queue to b, which must be empty. That is all small messages that are ready,
// and then fragments of the first large message. These have about as many bytes, so neither kind starves the other.
func (q *SendQueue) Take(b *Batch) {
	b.version, b.lane = q.Version, q.Lane
	q.ready, b.ready = b.ready, q.ready
	q.size -= b.ready.size
	if len(q.large) == 0 {
		return
	}
	l := q.large[0]
	b.large, b.largeBytes = l, min(l.left, (b.ready.size/fragmentMax+1)*fragmentMax)
	q.size -= b.largeBytes
	if l.left -= b.largeBytes; l.left == 0 {
		b.followers, q.size = &l.followers, q.size-l.followers.size
		q.large = slices.Delete(q.large, 0, 1)
	}
}

// A Batch is what one write sends of a [SendQueue]. The batches of a queue must be sealed and written one at a time, in
// the order in which they were taken. The zero value is empty.
type Batch struct {
	version    uint8
	lane       core.Lane
	ready      Buffer
	large      *largeMessage
	largeBytes int
	followers  *Buffer // set with the last fragment
}

// HasFragments reports whether b has a part of a large message.
func (b *Batch) HasFragments() bool { return b.large != nil }

// Seal is like [Buffer.Seal].
func (b *Batch) Seal() [][]byte {
	parts := b.ready.Seal(b.version, b.lane)
	if b.large == nil {
		return parts
	}
	s := &b.large.sealer
	s.parts = slices.Clip(parts)
	if size := b.large.size; size > 0 {
		s.parts, b.large.size = append(s.parts, announcement(b.version, size)), 0
	}
	for left := b.largeBytes; left > 0; left -= fragmentMax {
		header := make([]byte, HeaderSize)
		s.parts = append(s.parts, header)
		s.sealFrame(header, b.version, frameFragment, min(left, fragmentMax))
		s.endPart()
	}
	if b.followers != nil {
		return append(s.parts, b.followers.Seal(b.version, b.lane)...)
	}
	return s.parts
}

// announcement returns the frame that precedes the fragments of a message.
func announcement(version uint8, size int) []byte {
	frame := binary.BigEndian.AppendUint32(make([]byte, HeaderSize), uint32(size))
	s := sealer{encoded: frame, at: HeaderSize}
	s.sealFrame(frame, version, frameAnnounce, len(frame)-HeaderSize)
	return frame
}

// keptBufferMax is the capacity beyond which a Batch does not reuse its buffer.
const keptBufferMax = 1 << 20

// Reset empties b, and releases the payloads that it refers to.
func (b *Batch) Reset() {
	if b.ready.Reset(); b.ready.Cap() > keptBufferMax {
		b.ready = Buffer{}
	}
	b.large, b.followers = nil, nil
}
