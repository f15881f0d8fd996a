package wire

import "encoding/binary"

// batchFlag marks a sub-entry batch in the first byte of an entry.
const batchFlag = 0x80

// Entry is one message of a Publish command, or a sub-entry batch of messages with one publishing ID.
type Entry struct {
	ID     uint64
	Filter []byte // nil: none
	Data   []byte // the message, or the possibly compressed contents of the batch

	// The remaining fields describe a batch.
	Batch    bool
	Codec    uint8 // 0: none, 1: gzip, 2: Snappy, 3: LZ4, 4: Zstandard
	Messages int
	Size     int // of Data after decompression, as declared by the client
}

// Entries reads the entries of a Publish command.
type Entries struct {
	r        Reader
	filtered bool
}

// NewEntries returns a reader of the entries in data, which have the given version of Publish.
func NewEntries(data []byte, version uint16) Entries { return Entries{Reader{B: data}, version == 2} }

// Rest returns the unread entries.
func (es *Entries) Rest() []byte { return es.r.B }

// SetRest replaces the unread entries, for example with a copy.
func (es *Entries) SetRest(b []byte) { es.r.B = b }

// Next reads an entry, which aliases the data. It returns false at the end and at a malformed entry.
func (es *Entries) Next(e *Entry) bool {
	r := &es.r
	if len(r.B) == 0 {
		return false
	}
	e.ID, e.Filter = r.Uint64(), nil
	if es.filtered {
		e.Filter = r.TextBytes()
	}
	if e.Batch = len(r.B) > 0 && r.B[0]&batchFlag != 0; e.Batch {
		e.Codec, e.Messages, e.Size = r.Uint8()>>4&7, int(r.Uint16()), int(r.Uint32())
	}
	e.Data = r.Take(int(r.Uint32()))
	return !r.Failed
}

// CheckEntries fails unless a Publish command consists of well-formed entries, as many as it declares.
func CheckEntries(c *Command) error {
	es, n := NewEntries(c.Data, c.Version), 0
	for e := new(Entry); es.Next(e); {
		n++
	}
	if es.r.Failed || n != c.Count {
		return Errorf(UnknownFrame, "malformed Publish frame: found %d of %d entries", n, c.Count)
	}
	return nil
}

// CutMessage returns the first message in the uncompressed contents of a sub-entry batch, and the bytes after it.
func CutMessage(b []byte) (message, rest []byte, ok bool) {
	if len(b) < 4 || int64(binary.BigEndian.Uint32(b)) > int64(len(b)-4) {
		return nil, b, false
	}
	end := 4 + int(binary.BigEndian.Uint32(b))
	return b[4:end:end], b[end:], true
}

// CheckBatch reports whether the uncompressed contents of a sub-entry batch are exactly that many messages.
func CheckBatch(b []byte, messages int) bool {
	for range messages {
		var ok bool
		if _, b, ok = CutMessage(b); !ok {
			return false
		}
	}
	return len(b) == 0
}
