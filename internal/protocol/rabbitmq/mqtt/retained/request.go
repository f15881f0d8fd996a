package retained

import (
	"trine/internal/core"
	codec "trine/internal/core/wire"
)

// Value is the value of a record.
type Value struct {
	Expires core.Stamp // 0 for never
	Packet  []byte     // the encoded message
}

// Fields encodes or decodes v.
func (v *Value) Fields(c *codec.Coder) {
	codec.Int(c, 1, &v.Expires)
	c.Bytes(2, &v.Packet)
}

// Message replaces the retained message of a topic, or deletes it if Packet is empty.
type Message struct {
	Topic string
	Value
	Before int64 // unless it is 0, the topic's message is kept if it has this Version or a higher one
}

func (m *Message) fields(c *codec.Coder) {
	m.Value.Fields(c)
	c.Text(3, &m.Topic)
	codec.Int(c, 4, &m.Before)
}

// Request stores messages if it has any. Otherwise it searches, unless Limit is 0.
type Request struct {
	Messages []Message
	Sender   uint64 // the session.Node whose client has published Messages; 0 if that does not matter

	Filter string      // empty for all topics
	From   core.Offset // the lowest offset to return
	Limit  int         // at most PageMax
}

// PageMax is the largest number of offsets in an Answer.
const PageMax = 64 << 10

// Fields encodes or decodes r.
func (r *Request) Fields(c *codec.Coder) {
	codec.List(c, 1, &r.Messages, (*Message).fields)
	codec.Uint(c, 2, &r.Sender)
	c.Text(3, &r.Filter)
	codec.Int(c, 4, &r.From)
	codec.Int(c, 5, &r.Limit)
}

// Answer is the result of a Request.
type Answer struct {
	// Versions has the Version of each stored message, or 0 if a limit was reached. A message that was not stored
	// because of Message.Before has a version below that of the topic's message, or else 1.
	Versions []uint64

	Offsets []uint64 // of the first matches, in ascending order
	Matches int      // including those that are not in Offsets
	Latest  int64    // the Version of the store's last change; only for a search

	Count, Bytes int64 // of the whole store
}

// Version returns the version of the message at an offset. A later message of a topic has a higher version.
func Version(at core.Offset) int64 { return int64(at) + 1 }

// Fields encodes or decodes a.
func (a *Answer) Fields(c *codec.Coder) {
	codec.Uints(c, 1, &a.Versions)
	codec.Uints(c, 2, &a.Offsets)
	codec.Int(c, 3, &a.Matches)
	codec.Int(c, 4, &a.Count)
	codec.Int(c, 5, &a.Bytes)
	codec.Int(c, 6, &a.Latest)
}
