package message

import (
	"strconv"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop/convert"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/util/memory"
)

// Message is a message without its position in a queue.
type Message struct {
	Flag           int32
	SysFlag        int32
	BornMs         int64
	BornHost       wire.Host
	ReconsumeTimes int32
	PreparedOffset int64 // the physical offset of its half message, if it was sent in a transaction
	Body           []byte
	OwnsBody       bool // Body will not change, so records need no copy of it
	Props          []byte
	Expires        core.Stamp // when it leaves the timer queue; 0 in other queues

	Reserved *memory.Reservation // its memory, if it was read by store.Fetch
}

// Prop returns the value of a property, or nil.
func (m *Message) Prop(name string) []byte { return wire.Prop(m.Props, name) }

// Transactional reports whether the producer has sent the message in a transaction.
func (m *Message) Transactional() bool { return string(m.Prop(wire.PropTranMsg)) == "true" }

// SetDestination records the topic and queue of a message that first waits in an internal topic.
func (m *Message) SetDestination(topic string, queue int) {
	p := wire.WithoutProps(make([]byte, 0, len(m.Props)+len(topic)+40), m.Props, wire.PropRealTopic, wire.PropRealQueue)
	p = wire.AppendProp(p, wire.PropRealTopic, topic)
	m.Props = wire.AppendProp(p, wire.PropRealQueue, strconv.Itoa(queue))
}

// Destination returns what SetDestination has recorded.
func (m *Message) Destination() (topic string, queue int) {
	id, _ := wire.ParseInt(m.Prop(wire.PropRealQueue))
	return string(m.Prop(wire.PropRealTopic)), int(id)
}

// SetDelayLevel replaces all delay properties with a delay level.
func (m *Message) SetDelayLevel(level int64) {
	p := wire.WithoutProps(make([]byte, 0, len(m.Props)+16), m.Props, wire.PropDelay, wire.PropDelaySeconds,
		wire.PropDelayMs, wire.PropDeliverMs)
	m.Props = wire.AppendProp(p, wire.PropDelay, strconv.FormatInt(level, 10))
}

// CheckProps returns an error if the properties are too large for clients to read.
func (m *Message) CheckProps(topic string) error {
	if len(m.Props) > wire.PropsBytesMax {
		return &core.Error{Op: "send", Name: topic, Kind: core.TooLarge, Detail: "message properties exceed the size limit"}
	}
	return nil
}

// TakeReservation takes over the memory of a fetched message, to keep it reserved while the message is stored again.
func (m *Message) TakeReservation() (taken memory.Reservation) {
	if m.Reserved != nil {
		taken, *m.Reserved = *m.Reserved, taken
		taken.Resize(min(taken.Bytes(), 3*(len(m.Body)+len(m.Props))))
	}
	return taken
}

// Record returns the message as a record in new memory.
func (m *Message) Record() core.Record { return m.RecordIn(&Arena{})[0] }

// RecordIn returns the message as a slice of one record, whose memory comes from an arena.
func (m *Message) RecordIn(a *Arena) []core.Record {
	u := new(recordMemory)
	if !m.OwnsBody { // otherwise, the arena's reusable record would keep a large body alive
		u = a.record()
	}
	sent := interop.Sent{Flag: m.Flag, SysFlag: m.SysFlag, BornMs: m.BornMs, Born: m.BornHost,
		Reconsumed: m.ReconsumeTimes, Prepared: m.PreparedOffset, Props: m.Props}
	header := sent.Append(a.Take(interop.SentFixedMax + len(m.Props)))
	r := &u.record[0]
	r.Stamp, r.Expires, r.Value = -1, m.Expires, m.Body
	if keys := wire.Prop(header[len(header)-len(m.Props):], wire.PropKeys); len(keys) > 0 {
		r.Key = keys[:len(keys):len(keys)]
	}
	if !m.OwnsBody {
		r.Value = append(a.Take(len(m.Body)), m.Body...)
	}
	u.header[0] = core.Header{Key: interop.SentHeader, Value: header}
	r.Headers = u.header[:]
	return u.record[:]
}

// Decode sets the message from a record, which it aliases. batch is the header of the record's batch, or nil if the
// record is from one of RocketMQ's internal topics. The properties of another protocol's record are appended to scratch,
// which Decode returns.
func (m *Message) Decode(batch *record.Header, r *core.Record, scratch []byte) []byte {
	trusted := batch == nil || convert.Gathered(batch) // in a batch that a client has encoded, every header is the client's
	for i := 0; trusted && i < len(r.Headers); i++ {
		if r.Headers[i].Key != interop.SentHeader {
			continue
		}
		var s interop.Sent
		if s.Read(r.Headers[i].Value) {
			// A composite literal would be built on the stack and then copied, for every message.
			m.Flag, m.SysFlag, m.BornMs, m.ReconsumeTimes, m.PreparedOffset = s.Flag, s.SysFlag, s.BornMs, s.Reconsumed, s.Prepared
			m.Body, m.OwnsBody, m.Props, m.Expires, m.BornHost = r.Value, false, s.Props, 0, s.Born
			if r.Value == nil { // a tombstone, whose body was not stored
				m.SysFlag &^= wire.SysCompressed
			}
			return scratch
		}
	}
	foreign := *r
	if trusted {
		foreign = convert.Of(r)
	}
	from := len(scratch)
	scratch = interop.AppendProps(scratch, &foreign)
	*m = Message{Body: foreign.Value, BornMs: int64(foreign.Stamp), Props: scratch[from:]}
	return scratch
}

// Encoder converts messages to the form in which clients receive them.
type Encoder struct {
	brokerProps []byte // added to every message
}

// NewEncoder returns the encoder of a cluster. Clients trace only messages that have a region, and use the cluster's name
// to route a reply.
func NewEncoder(region, cluster string) *Encoder {
	props := wire.AppendProp(wire.AppendProp(nil, wire.PropRegion, region), wire.PropTrace, "true")
	return &Encoder{wire.AppendProp(props, wire.PropCluster, cluster)}
}

// Encode returns a message with its position in a queue, its store time and the address of its broker.
func (e *Encoder) Encode(m *Message, q *topology.Queue, offset core.Offset, stored core.Stamp, storeHost wire.Host) (w wire.Message) {
	w.Queue, w.QueueOffset, w.Physical = int32(q.ID), int64(offset), wire.PhysicalOf(q.Number, int64(offset))
	w.Flag, w.SysFlag, w.Reconsumed, w.Prepared = m.Flag, m.SysFlag, m.ReconsumeTimes, m.PreparedOffset
	w.BornMs, w.Born, w.StoreMs, w.Store = m.BornMs, m.BornHost, int64(stored), storeHost
	w.Body, w.Topic, w.Props, w.More = m.Body, q.TopicBytes, m.Props, e.brokerProps
	return w
}

// Stored combines Decode and Encode.
func (e *Encoder) Stored(batch *record.Header, r *core.Record, scratch []byte, q *topology.Queue, offset core.Offset,
	storeHost wire.Host) (wire.Message, []byte) {
	var m Message
	scratch = m.Decode(batch, r, scratch)
	return e.Encode(&m, q, offset, r.Stamp, storeHost), scratch
}
