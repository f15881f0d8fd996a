package session

import (
	"bytes"
	"encoding/binary"
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
	codec "trine/internal/core/wire"
	"trine/internal/front/interop/convert"
)

// The kinds of records. A record's key is its kind, an ID of eight bytes and the session's Key. Only the last three kinds
// have an ID other than 0. A record without a value deletes the key.
const (
	headerRecord    = 's'
	willRecord      = 'w'
	outboxRecord    = 'o'
	progressRecord  = 'p' // of a message in the outbox; rewriting that message would change the order after compaction
	deliveredRecord = 'd'
)

const keyPrefixSize = 9

// header is the value of a headerRecord.
type header struct {
	State
	Owner   Owner
	User    string
	Since   core.Stamp // when it was connected or disconnected; 0 in a restored record
	Resumed bool       // the Owner's Connect has found an existing session

	Rejected []Rejection
}

func (h *header) fields(c *codec.Coder) {
	h.Owner.fields(c, 1)
	c.Text(3, &h.User)
	codec.Int(c, 4, &h.Since)
	c.Flag(5, &h.Resumed)
	codec.List(c, 6, &h.Rejected, (*Rejection).fields)
	h.State.fields(c, 20)
}

// session is the state of one Key. Its outbox can outlive its header.
type session struct {
	header    *header // nil if the session has ended
	will      *Message
	outbox    []Message   // oldest first
	delivered []Delivered // oldest first
	remembers int         // IDs in delivered

	// The progress of the leader's work, which no record holds.
	publishing, discarding, discarded bool
	revoked                           bool      // see Revoke
	publishAt                         core.Time // when routed messages are asked about again
	checking, foundEmpty              bool      // see expireDelivered
	checkAt                           core.Time
}

func (s *session) empty() bool {
	return s.header == nil && s.will == nil && len(s.outbox) == 0 && len(s.delivered) == 0
}

func (s *session) owner() Owner {
	if s.header == nil {
		return Owner{}
	}
	return s.header.Owner
}

// Apply implements statemachine.Machine.
func (m *Machine) Apply(b *record.Header, _ core.Offset, r *core.Record) {
	if len(r.Key) <= keyPrefixSize {
		return
	}
	id, key := binary.BigEndian.Uint64(r.Key[1:]), Key(r.Key[keyPrefixSize:])
	s := m.sessions[key]
	if s == nil {
		s = &session{}
		m.sessions[key] = s
	}
	switch restored := convert.Restored(b); r.Key[0] {
	case headerRecord:
		m.applyHeader(s, decode(r.Value, (*header).fields), restored)
	case willRecord:
		m.countWill(-s.will.size())
		s.will = decodeMessage(r.Value, restored)
		m.countWill(s.will.size())
	case outboxRecord:
		m.applyOutbox(s, id, decodeMessage(r.Value, restored))
	case progressRecord:
		m.applyProgress(s, decode(r.Value, (*Progress).fields), restored)
	case deliveredRecord:
		s.applyDelivered(id, decode(r.Value, (*Delivered).fields))
	}
	if s.empty() {
		delete(m.sessions, key)
	}
}

// size returns the memory for a will, which may be nil.
func (m *Message) size() int {
	if m == nil {
		return 0
	}
	return len(m.Packet) + len(m.Topic)
}

// outboxSize returns the memory for a message in an outbox.
func (m *Message) outboxSize() int {
	const messageOverhead, queueOverhead = 160, 16
	size := m.size() + messageOverhead
	for _, name := range m.Queues {
		size += len(name) + queueOverhead
	}
	return size
}

func (m *Machine) applyHeader(s *session, h *header, restored bool) {
	if h != nil && restored { // its connection was to another cluster, and the age of a backup does not count
		h.Owner, h.Since = Owner{}, 0
		h.Replay.restart()
	}
	if h != nil && h.Expiry == formerExpiryMax && !h.ExpiryChosen {
		h.Expiry = max(h.Expiry, m.ExpiryMax)
	}
	m.count(s, -1)
	s.header, s.discarded, s.revoked = h, false, s.revoked && h != nil
	m.count(s, 1)
}

func (m *Machine) count(s *session, n int) {
	if s.header != nil {
		m.total += n
	}
	if s.owner() != (Owner{}) {
		m.connected += n
	}
}

// find returns the index of a message in the outbox, or -1.
func (s *session) find(id uint64) int {
	for i := range s.outbox {
		if s.outbox[i].ID == id {
			return i
		}
	}
	return -1
}

func (m *Machine) applyOutbox(s *session, id uint64, msg *Message) {
	switch i := s.find(id); {
	case msg != nil && i < 0:
		s.outbox = append(s.outbox, *msg)
		m.countOutbox(msg.outboxSize())
	case msg == nil && i >= 0:
		m.countOutbox(-s.outbox[i].outboxSize())
		s.outbox = without(s.outbox, i)
	}
}

// applyProgress ignores a tombstone, which is written together with that of the message.
func (m *Machine) applyProgress(s *session, p *Progress, restored bool) {
	if p == nil {
		return
	}
	if i := s.find(p.ID); i >= 0 {
		msg := &s.outbox[i]
		m.countOutbox(-msg.outboxSize())
		if msg.Before, msg.Queues, msg.Released = p.Before, p.Queues, p.Released; restored { // the retained messages have new versions
			msg.Before = 0
		}
		m.countOutbox(msg.outboxSize())
	}
}

func (s *session) applyDelivered(id uint64, d *Delivered) {
	if d != nil && len(d.IDs) > 0 {
		s.delivered, s.remembers = append(s.delivered, *d), s.remembers+len(d.IDs)
		s.foundEmpty, s.checkAt = false, 0
	} else if i := slices.IndexFunc(s.delivered, func(d Delivered) bool { return d.id() == id }); i >= 0 {
		s.remembers -= len(s.delivered[i].IDs)
		s.delivered = without(s.delivered, i)
	}
}

// id returns the ID in the key of d's record.
func (d *Delivered) id() uint64 { return d.IDs[len(d.IDs)-1] }

// without removes an element. That takes constant time for the first one, which is the usual case.
func without[T any](list []T, i int) []T {
	if len(list) == 1 {
		return nil
	}
	copy(list[1:], list[:i])
	clear(list[:1])
	return list[1:]
}

// decode returns nil for a tombstone. It also does so for a corrupt value, which no retry could repair.
func decode[T any](value []byte, fields func(*T, *codec.Coder)) *T {
	v := new(T)
	if len(value) == 0 || codec.Decode(value, func(c *codec.Coder) { fields(v, c) }) != nil {
		return nil
	}
	return v
}

func decodeMessage(value []byte, restored bool) *Message {
	m := decode(value, (*Message).fields)
	if m != nil {
		if m.Packet = bytes.Clone(m.Packet); m.Will && restored { // the client has not left the restored cluster
			m.Packet = nil
		}
	}
	return m
}

// change collects the records of one write.
type change struct {
	key     Key
	records []core.Record
}

// put adds a record. Without fields, it is a tombstone.
func (c *change) put(kind byte, id uint64, fields func(*codec.Coder)) {
	key := binary.BigEndian.AppendUint64(append(make([]byte, 0, keyPrefixSize+len(c.key)), kind), id)
	r := core.Record{Stamp: -1, Key: append(key, c.key...)}
	if fields != nil {
		r.Value = codec.Append(nil, fields)
	}
	c.records = append(c.records, r)
}

// removeFromOutbox adds the tombstones for a message.
func (c *change) removeFromOutbox(msg *Message) {
	if c.put(outboxRecord, msg.ID, nil); msg.Before != 0 || msg.Routed() || msg.Released {
		c.put(progressRecord, msg.ID, nil)
	}
}
