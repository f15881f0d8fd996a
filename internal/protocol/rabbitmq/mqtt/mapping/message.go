package mapping

import (
	"bytes"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
	"trine/internal/protocol/rabbitmq/topickey"
	amqp "trine/internal/protocol/rabbitmq/wire"
)

// The headers for what AMQP cannot express.
const (
	headerPrefix      = "x-mqtt-"
	idHeader          = "x-mqtt-id"
	retainHeader      = "x-mqtt-retain"
	retainedForHeader = "x-mqtt-retained-for"
	publisherHeader   = "x-mqtt-client-id"
	propertiesHeader  = "x-mqtt-properties"
)

// The values of the AMQP property delivery-mode.
const (
	transient  = 1
	persistent = 2
)

// KeyMax is the length of the longest routing key that AMQP can represent.
const KeyMax = amqp.ShortMax

// MetadataMax limits the size of a message's topic and properties together, so that they fit in one AMQP frame.
const MetadataMax = 96 << 10

// Message is an MQTT message with what the server must know about it.
type Message struct {
	wire.Publish

	// ID identifies a message with QoS 2, so that a subscriber can recognize it if it was routed twice.
	ID uint64
	// Version orders the retained messages of one topic. It is 0 if the message was not stored.
	Version int64
	// RetainedFor is the filter of the new subscription for which this retained message is sent, or empty.
	RetainedFor string
	// Publisher is the client ID of a publisher that may have a subscription with No Local, or empty.
	Publisher string

	// Before, unless it is 0, keeps the message from replacing a retained one with this version or a higher one.
	Before int64
	// Only names the streams of the queues that still lack a message that was already retained and routed, or is empty.
	Only []string

	// OwnsPayload means that the payload is never overwritten.
	OwnsPayload bool
}

// Record returns the record for a message that is published now. key is the result of topickey.Routing. It copies
// the payload, unless OwnsPayload is set.
func (m *Message) Record(slab *message.Slab, now core.Stamp, exchange, key []byte) core.Record {
	f := amqp.Fields{Flags: amqp.HasDeliveryMode, DeliveryMode: transient}
	if m.QoS > 0 {
		f.DeliveryMode = persistent
	}
	if topickey.NeedsHeader(m.Topic, key) {
		f.Headers, key = f.Headers.PutString(topickey.Header, m.Topic), key[:min(len(key), KeyMax)]
	}
	if m.QoS == 2 {
		f.Headers = f.Headers.PutInt(idHeader, int64(m.ID))
	}
	if m.Retain {
		f.Headers = f.Headers.PutInt(retainHeader, m.Version)
	}
	if m.RetainedFor != "" {
		f.Headers = f.Headers.PutInt(retainedForHeader, hash(m.RetainedFor))
	}
	if m.Publisher != "" {
		f.Headers = f.Headers.PutString(publisherHeader, m.Publisher)
	}
	if m.Properties.Size() > 1 {
		setProperties(&f, m.Properties)
	}
	if len(f.Headers) > 0 {
		f.Flags |= amqp.HasHeaders
	}
	body := m.Payload
	switch {
	case m.OwnsPayload:
	case len(body) > message.SlabbedMax:
		body = bytes.Clone(body) // unlike Take, it does not clear the memory first
	default:
		body = slab.Take(len(m.Payload))
		copy(body, m.Payload)
	}
	var buffer [64]byte
	return slab.Record(now, exchange, key, f.Append(buffer[:0]), &f, body)
}

// Stored is a record as an MQTT subscriber sees it. It refers to the record's memory.
type Stored struct {
	Topic     string
	Others    []string // further topics, for subscribers that do not match Topic
	Payload   []byte
	QoS       uint8
	Retain    bool
	ID        uint64 // identifies a message with QoS 2
	Version   int64
	Publisher []byte
	Exchange  []byte

	// Routed is nil unless the routing key has a slash. A subscription with its own binding then gets the message only if
	// it also matches one of these topics. See topickey.Routed.
	Routed []string

	retainedFor int64
	expires     core.Stamp
	fields      amqp.Fields
}

// Load replaces s with a record of the named queue.
func (s *Stored) Load(r *core.Record, queue string) {
	m := message.Of(r, queue)
	*s = Stored{Payload: m.Body, Exchange: m.Exchange}
	f := &s.fields
	if _, err := f.Read(m.Props); err != nil {
		*f = amqp.Fields{}
	}
	if f.DeliveryMode == persistent {
		s.QoS = 1
	}
	if f.Flags&amqp.HasExpiration != 0 {
		s.expires = r.Expires
	}
	var hasCopies bool
	for name, v, rest, ok := f.Headers.Next(); ok; name, v, rest, ok = rest.Next() {
		if bytes.HasPrefix(name, []byte(headerPrefix)) {
			s.loadHeader(name, v)
		} else if string(name) == "CC" && len(m.Exchange) > 0 { // for the default exchange, it lists queues
			hasCopies = true
		}
	}
	if hasCopies {
		s.loadCopies(r)
	}
	if len(f.Headers) > 0 {
		s.Topic, _, _ = topickey.FromHeader(m.Key, f.Headers)
	}
	if s.Topic == "" {
		// A subscriber may have used the spelling that RabbitMQ or an earlier release gives such a key.
		if s.Topic = topickey.Topic(m.Key); strings.IndexByte(s.Topic, '.') >= 0 {
			s.Others = append(s.Others, topickey.Literal(m.Key))
		}
	}
	if bytes.IndexByte(m.Key, '/') >= 0 {
		s.Routed = append(slices.Clone(s.Others), topickey.Routed(m.Key))
	}
	if s.QoS == 2 { // an AMQP consumer may publish another message with the same headers
		s.ID ^= uint64(hash(s.Topic)) ^ uint64(crc32.ChecksumIEEE(s.Payload))
	}
}

// loadCopies adds the topics of the routing keys in the header CC. The publisher's permissions were not checked for a
// second header of that name, or for such an application property of AMQP 1.0.
func (s *Stored) loadCopies(r *core.Record) {
	cc, _ := message.RoutingFields(r).Headers.Get("CC")
	keys, isArray := cc.Array()
	if !isArray {
		return
	}
	for v, rest, ok := keys.Next(); ok; v, rest, ok = rest.Next() {
		if key, isText := v.Text(); isText && len(key) <= KeyMax {
			s.Others = append(s.Others, topickey.Topic(key))
		}
	}
}

func (s *Stored) loadHeader(name []byte, v amqp.Value) {
	text, _ := v.Text()
	number, isNumber := v.Int()
	switch string(name) {
	case idHeader:
		if s.ID = uint64(number); s.ID != 0 {
			s.QoS = 2
		}
	case retainHeader:
		s.Retain, s.Version = isNumber, number
	case retainedForHeader:
		s.retainedFor = number
	case publisherHeader:
		s.Publisher = text
	}
}

// Replayed reports whether the message is a retained one that is sent because of a new subscription.
func (s *Stored) Replayed() bool { return s.retainedFor != 0 }

// ReplayedFor reports whether that subscription has the given filter.
func (s *Stored) ReplayedFor(filter string) bool { return s.retainedFor == hash(filter) }

// Expired reports whether the message has waited longer than its expiry interval. With an interval of 0, the queue
// decides: it delivers such a message immediately or not at all.
func (s *Stored) Expired(now core.Stamp) bool {
	return s.expires != 0 && now > s.expires && string(s.fields.Expiration) != "0"
}

// hash returns a number other than 0 that is the same on every node.
func hash(s string) int64 {
	h := uint64(14695981039346656037) // FNV-1a
	for i := range len(s) {
		h = (h ^ uint64(s[i])) * 1099511628211
	}
	return int64(h | 1)
}

// AgedTime returns a message's timestamp plus its age. Compare that with its expiry, because the cluster time may have
// stepped since the message was stored.
func AgedTime(now core.Now, stored core.Stamp) core.Stamp {
	if now.Doubt() == core.ClockUnknown {
		return stored
	}
	return max(now.Wall-now.SkippedSince(stored), stored)
}

// SecondsLeft returns the Message Expiry Interval of a message that expires at the given time.
func SecondsLeft(now, expires core.Stamp) uint32 {
	return uint32(min(max((expires-now+999)/1000, 0), 1<<32-1))
}

func expiration(seconds uint32) []byte {
	return strconv.AppendInt(nil, min(int64(seconds)*1000, message.ExpiryMsMax), 10)
}
