package stream

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"sync"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/stream/wire"
)

const (
	// A chunk ends at one of these limits, unless its first message is larger.
	chunkBytesMax    = 512 << 10
	chunkMessagesMax = 8192
	// firstChunkMessages limits a subscription's first chunk. The limit doubles whenever a chunk reaches it. Credit
	// counts chunks, and applications expect a few credits to yield about as few messages as they do in RabbitMQ.
	firstChunkMessages = 64
	// chunkSpanMax is how much younger than its chunk a message may be, in milliseconds. Only chunks have a timestamp.
	chunkSpanMax = 50

	// chunkerBytesMax limits the result of one read, because a compressed batch can expand.
	chunkerBytesMax = 4 << 20
	// bufferKeepMax is the capacity of the largest buffer that is reused.
	bufferKeepMax = 2 << 20
)

// frames is a sequence of Deliver frames in reusable memory.
type frames struct {
	buf    []byte
	chunks []chunk
	shared bool // a connection's output refers to buf
}

// chunk describes one frame in frames.buf.
type chunk struct {
	start, end int
	first      core.Offset
	messages   int
	size       int // of the messages
}

var idleFrames = sync.Pool{New: func() any { return new(frames) }}

func (f *frames) recycle() {
	if cap(f.buf) <= bufferKeepMax {
		*f = frames{buf: f.buf[:0], chunks: f.chunks[:0]}
		idleFrames.Put(f)
	}
}

// chunker turns stored batches into Deliver frames for one subscription. It runs without the connection's lock, so
// nothing else may use it while a read is in progress.
type chunker struct {
	stream    string
	filter    *message.Filter
	frameMax  int
	bytesMax  int // limits the result of the current read, except for its last chunk; 0: chunkerBytesMax
	doublings int // of the limit on the messages in a chunk

	out   *frames     // nil until there is a message
	open  wire.Chunk  // the unfinished frame at the end of out, if it has messages
	start int         // where that frame begins
	end   core.Offset // of the stream, according to the last read

	encoder      *message.Encoder // for records of other protocols; created when needed
	receivedTime bool             // see message.Encoder.ReceivedTime
}

// idleScanners holds pairs of scanners, which would otherwise be allocated for each batch.
var idleScanners = sync.Pool{New: func() any { return new([2]record.Scanner) }}

// addBatch implements model.ReadOptions.OnBatch.
func (k *chunker) addBatch(b model.Batch) (next core.Offset, size int, err error) {
	coder := coders.Get().(*record.Coder)
	defer coders.Put(coder)
	scanners := idleScanners.Get().(*[2]record.Scanner)
	defer idleScanners.Put(scanners)
	if b.Header.Codec() != record.None { // the pools must not keep a large decompressed batch
		defer coder.Shrink()
		defer clear(scanners[:])
	}
	s, ahead := &scanners[0], &scanners[1]
	if err := coder.Scan(s, b.Data, record.UnpackedMax); err != nil {
		return 0, 0, err
	}
	k.end = b.End
	from, to := b.From, b.Header.Next()
	if k.filter != nil {
		*ahead = *s
		if from, to, err = k.matchingRange(ahead, b); from >= to {
			return b.Header.Next(), 0, err
		}
	}
	if k.out == nil {
		k.out = idleFrames.Get().(*frames)
	}
	before := len(k.out.buf)
	k.out.buf = slices.Grow(k.out.buf, min(len(b.Data), chunkerBytesMax))
	if span := int64(b.Header.Max) - k.open.Timestamp; span > chunkSpanMax || span < 0 {
		k.seal()
	}
	next = k.addRecords(s, b.Header, from, to)
	return next, len(k.out.buf) - before, cmp.Or(err, s.Err())
}

// matchingRange returns the offsets from the first to the last message that passes the filter. The messages between
// them are delivered too, because every gap would start a new chunk, and clients filter again.
func (k *chunker) matchingRange(s *record.Scanner, b model.Batch) (from, to core.Offset, err error) {
	var judged []byte // the encoded headers that determined matches; nil if the record's value may have done so too
	var matches bool
	for s.Next() {
		if s.Offset < b.From {
			continue
		}
		if !bytes.Equal(s.Headers, judged) {
			r := s.Record()
			if r == nil {
				break
			}
			if matches, judged = k.filter.Matches(b.Header, r), nil; message.IsOpaque(b.Header, r) {
				judged = s.Headers
			}
		}
		if matches {
			if to == 0 {
				from = s.Offset
			}
			to = s.Offset + 1
		}
	}
	return from, to, s.Err()
}

// addRecords adds the records in a range of offsets, and returns the offset at which reading continues.
func (k *chunker) addRecords(s *record.Scanner, h *record.Header, from, to core.Offset) core.Offset {
	var opaque []byte // the encoded headers of the last record that was published with the stream protocol
	var converted []byte
	for s.Next() && s.Offset < to {
		if s.Offset < from {
			continue
		}
		value, unchanged := s.Value, bytes.Equal(s.Headers, opaque)
		if !unchanged {
			r := s.Record()
			if r == nil {
				break
			}
			if unchanged = message.IsOpaque(h, r); unchanged {
				opaque = s.Headers
			} else {
				converted = k.convert(converted[:0], h, r)
				value = converted
			}
		}
		n := k.open.Messages
		full := int(n) == firstChunkMessages<<k.doublings
		if full && n < chunkMessagesMax {
			k.doublings++
		}
		if n == 0 || full || uint64(s.Offset) != k.open.First+uint64(n) ||
			len(k.out.buf)-k.start+4+len(value) > k.frameMax {
			if k.seal(); len(k.out.buf) >= cmp.Or(k.bytesMax, chunkerBytesMax) {
				return s.Offset
			}
			k.begin(h, s.Offset)
		}
		k.out.buf = append(binary.BigEndian.AppendUint32(k.out.buf, uint32(len(value))), value...)
		if k.open.Messages++; unchanged {
			k.addSimilar(s, to)
		}
	}
	return h.Next()
}

// addSimilar adds the following records while they need no conversion either, and fit into the unfinished frame.
func (k *chunker) addSimilar(s *record.Scanner, to core.Offset) {
	buf := k.out.buf
	room := max(min(cap(buf), k.start+k.frameMax), len(buf))
	limit := min(firstChunkMessages<<k.doublings-int(k.open.Messages), int(to-s.Offset-1))
	added, n := s.AppendSimilar(buf[:len(buf):room], limit)
	k.out.buf = buf[:len(added)]
	k.open.Messages += uint16(n)
}

// convert appends a record of another protocol as an AMQP 1.0 message.
func (k *chunker) convert(b []byte, h *record.Header, r *core.Record) []byte {
	if k.encoder == nil {
		k.encoder = &message.Encoder{ReceivedTime: k.receivedTime}
	}
	k.encoder.LoadFromBatch(h, r, k.stream)
	b = k.encoder.Append(b, &message.Delivery{})
	k.encoder.Release()
	return b
}

// begin starts a frame with a record of the batch h.
func (k *chunker) begin(h *record.Header, first core.Offset) {
	k.start = len(k.out.buf)
	k.open.First, k.open.Timestamp, k.open.Epoch = uint64(first), int64(h.Max), uint64(max(h.Epoch, 0))
	k.out.buf = append(k.out.buf, make([]byte, k.open.HeaderSize())...)
}

// seal completes the unfinished frame, if there is one.
func (k *chunker) seal() {
	if k.open.Messages == 0 {
		return
	}
	k.open.Committed = uint64(k.end - 1)
	k.open.Seal(k.out.buf[k.start:])
	end, messages := len(k.out.buf), int(k.open.Messages)
	k.out.chunks = append(k.out.chunks, chunk{start: k.start, end: end, first: core.Offset(k.open.First),
		messages: messages, size: end - k.start - k.open.HeaderSize() - 4*messages})
	k.open.Messages = 0
}

// take returns the frames that were built since the last call, or nil.
func (k *chunker) take() *frames {
	k.seal()
	f := k.out
	if k.out = nil; f != nil && len(f.chunks) == 0 {
		f.recycle()
		return nil
	}
	return f
}
