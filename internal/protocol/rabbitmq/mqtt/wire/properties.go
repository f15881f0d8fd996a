package wire

import (
	"slices"

	"trine/internal/protocol/rabbitmq/mqtttopic"
)

// Optional is the value of a property that can be absent.
type Optional[T any] struct {
	Value   T
	Present bool
}

// Some returns a present value.
func Some[T any](v T) Optional[T] { return Optional[T]{v, true} }

// Or returns the value if it is present, and fallback otherwise.
func (o Optional[T]) Or(fallback T) T {
	if o.Present {
		return o.Value
	}
	return fallback
}

// UserProperty is a name and a value that the application defines.
type UserProperty struct{ Name, Value string }

// Properties contains the properties of a packet or a will in MQTT 5.0. The zero value has none.
type Properties struct {
	PayloadFormat            Optional[bool]   // true if the payload is UTF-8
	MessageExpiry            Optional[uint32] // seconds
	ContentType              Optional[string]
	ResponseTopic            Optional[string]
	CorrelationData          Optional[[]byte]
	SubscriptionIDs          []uint32         // at most one in SUBSCRIBE
	SessionExpiry            Optional[uint32] // seconds
	AssignedClientID         Optional[string]
	ServerKeepAlive          Optional[uint16] // seconds
	AuthMethod               Optional[string]
	AuthData                 Optional[[]byte]
	RequestProblemInfo       Optional[bool]
	WillDelay                Optional[uint32] // seconds
	RequestResponseInfo      Optional[bool]
	ResponseInfo             Optional[string]
	ServerReference          Optional[string]
	ReasonString             Optional[string]
	ReceiveMaximum           Optional[uint16]
	TopicAliasMaximum        Optional[uint16]
	TopicAlias               Optional[uint16]
	MaximumQoS               Optional[uint8] // 0 or 1
	RetainAvailable          Optional[bool]
	User                     []UserProperty // in order; names can repeat
	MaximumPacketSize        Optional[uint32]
	WildcardsAvailable       Optional[bool]
	SubscriptionIDsAvailable Optional[bool]
	SharedAvailable          Optional[bool]
}

// The identifiers of the properties.
const (
	idPayloadFormat            = 0x01
	idMessageExpiry            = 0x02
	idContentType              = 0x03
	idResponseTopic            = 0x08
	idCorrelationData          = 0x09
	idSubscriptionIDs          = 0x0B
	idSessionExpiry            = 0x11
	idAssignedClientID         = 0x12
	idServerKeepAlive          = 0x13
	idAuthMethod               = 0x15
	idAuthData                 = 0x16
	idRequestProblemInfo       = 0x17
	idWillDelay                = 0x18
	idRequestResponseInfo      = 0x19
	idResponseInfo             = 0x1A
	idServerReference          = 0x1C
	idReasonString             = 0x1F
	idReceiveMaximum           = 0x21
	idTopicAliasMaximum        = 0x22
	idTopicAlias               = 0x23
	idMaximumQoS               = 0x24
	idRetainAvailable          = 0x25
	idUser                     = 0x26
	idMaximumPacketSize        = 0x27
	idWildcardsAvailable       = 0x28
	idSubscriptionIDsAvailable = 0x29
	idSharedAvailable          = 0x2A
)

// propertyRules has the name of each property, and the packets that may contain it.
var propertyRules = [...]struct {
	name    string
	packets typeSet
}{
	idPayloadFormat:            {"Payload Format Indicator", setOf(TypePublish, TypeWill)},
	idMessageExpiry:            {"Message Expiry Interval", setOf(TypePublish, TypeWill)},
	idContentType:              {"Content Type", setOf(TypePublish, TypeWill)},
	idResponseTopic:            {"Response Topic", setOf(TypePublish, TypeWill)},
	idCorrelationData:          {"Correlation Data", setOf(TypePublish, TypeWill)},
	idSubscriptionIDs:          {"Subscription Identifier", setOf(TypePublish, TypeSubscribe)},
	idSessionExpiry:            {"Session Expiry Interval", setOf(TypeConnect, TypeConnack, TypeDisconnect)},
	idAssignedClientID:         {"Assigned Client Identifier", setOf(TypeConnack)},
	idServerKeepAlive:          {"Server Keep Alive", setOf(TypeConnack)},
	idAuthMethod:               {"Authentication Method", setOf(TypeConnect, TypeConnack, TypeAuth)},
	idAuthData:                 {"Authentication Data", setOf(TypeConnect, TypeConnack, TypeAuth)},
	idRequestProblemInfo:       {"Request Problem Information", setOf(TypeConnect)},
	idWillDelay:                {"Will Delay Interval", setOf(TypeWill)},
	idRequestResponseInfo:      {"Request Response Information", setOf(TypeConnect)},
	idResponseInfo:             {"Response Information", setOf(TypeConnack)},
	idServerReference:          {"Server Reference", setOf(TypeConnack, TypeDisconnect)},
	idReasonString:             {"Reason String", connectionResults | publishResults | subscriptionResults | setOf(TypePubrel, TypePubcomp, TypeAuth)},
	idReceiveMaximum:           {"Receive Maximum", setOf(TypeConnect, TypeConnack)},
	idTopicAliasMaximum:        {"Topic Alias Maximum", setOf(TypeConnect, TypeConnack)},
	idTopicAlias:               {"Topic Alias", setOf(TypePublish)},
	idMaximumQoS:               {"Maximum QoS", setOf(TypeConnack)},
	idRetainAvailable:          {"Retain Available", setOf(TypeConnack)},
	idUser:                     {"User Property", ^typeSet(0)},
	idMaximumPacketSize:        {"Maximum Packet Size", setOf(TypeConnect, TypeConnack)},
	idWildcardsAvailable:       {"Wildcard Subscription Available", setOf(TypeConnack)},
	idSubscriptionIDsAvailable: {"Subscription Identifiers Available", setOf(TypeConnack)},
	idSharedAvailable:          {"Shared Subscription Available", setOf(TypeConnack)},
}

// Decode replaces p with the properties at the start of b, which begin with their size, and returns the remaining
// bytes. It accepts the properties that are allowed in a packet of type t, or in a will if t is [TypeWill].
func (p *Properties) Decode(t Type, b []byte) (rest []byte, err error) {
	*p = Properties{}
	r := reader{rest: b, version: V5, packet: t}
	r.properties(p)
	return r.rest, r.err
}

// Append appends the properties to b, beginning with their size.
func (p *Properties) Append(b []byte) []byte {
	w := writer{out: b, version: V5}
	w.properties(p)
	return w.out
}

// Size returns the number of bytes that Append adds, which is 1 for the zero value.
func (p *Properties) Size() int {
	n := p.contentSize()
	return varintSize(n) + n
}

func (p *Properties) contentSize() int {
	w := writer{measuring: true}
	w.propertyValues(p)
	return w.size
}

// properties reads the properties into p, which must be empty, if the version has any.
func (r *reader) properties(p *Properties) {
	if r.version != V5 {
		return
	}
	content := r.take(r.varint())
	if len(content) == 0 {
		return
	}
	after := r.rest
	r.rest = content
	var seen uint64
	for r.more() {
		id := r.uint8()
		repeatable := id == idUser || id == idSubscriptionIDs && r.packet == TypePublish
		switch {
		case int(id) >= len(propertyRules) || propertyRules[id].name == "":
			r.fail(MalformedPacket, "unknown property 0x%02X", id)
		case !propertyRules[id].packets.has(r.packet):
			r.fail(MalformedPacket, "the property %s is not allowed", propertyRules[id].name)
		case seen&(1<<id) != 0 && !repeatable:
			r.fail(ProtocolError, "the property %s appears twice", propertyRules[id].name)
		default:
			seen |= 1 << id
			r.propertyValue(p, id)
		}
	}
	r.checkProperties(p)
	if r.err == nil {
		r.rest = after
	}
}

func (r *reader) propertyValue(p *Properties, id uint8) {
	name := propertyRules[id].name
	switch id {
	case idPayloadFormat:
		p.PayloadFormat = Some(r.flag(name))
	case idMessageExpiry:
		p.MessageExpiry = Some(r.uint32())
	case idContentType:
		p.ContentType = Some(r.string(name))
	case idResponseTopic:
		p.ResponseTopic = Some(r.string(name))
	case idCorrelationData:
		p.CorrelationData = Some(r.binary())
	case idSubscriptionIDs:
		r.checkLength(len(p.SubscriptionIDs), "subscription identifiers")
		p.SubscriptionIDs = append(p.SubscriptionIDs, uint32(r.varint()))
	case idSessionExpiry:
		p.SessionExpiry = Some(r.uint32())
	case idAssignedClientID:
		p.AssignedClientID = Some(r.string(name))
	case idServerKeepAlive:
		p.ServerKeepAlive = Some(r.uint16())
	case idAuthMethod:
		p.AuthMethod = Some(r.string(name))
	case idAuthData:
		p.AuthData = Some(r.binary())
	case idRequestProblemInfo:
		p.RequestProblemInfo = Some(r.flag(name))
	case idWillDelay:
		p.WillDelay = Some(r.uint32())
	case idRequestResponseInfo:
		p.RequestResponseInfo = Some(r.flag(name))
	case idResponseInfo:
		p.ResponseInfo = Some(r.string(name))
	case idServerReference:
		p.ServerReference = Some(r.string(name))
	case idReasonString:
		p.ReasonString = Some(r.string(name))
	case idReceiveMaximum:
		p.ReceiveMaximum = Some(r.uint16())
	case idTopicAliasMaximum:
		p.TopicAliasMaximum = Some(r.uint16())
	case idTopicAlias:
		p.TopicAlias = Some(r.uint16())
	case idMaximumQoS:
		p.MaximumQoS = Some(r.uint8())
	case idRetainAvailable:
		p.RetainAvailable = Some(r.flag(name))
	case idUser:
		r.checkLength(len(p.User), "user properties")
		p.User = append(p.User, UserProperty{r.string(name), r.string(name)})
	case idMaximumPacketSize:
		p.MaximumPacketSize = Some(r.uint32())
	case idWildcardsAvailable:
		p.WildcardsAvailable = Some(r.flag(name))
	case idSubscriptionIDsAvailable:
		p.SubscriptionIDsAvailable = Some(r.flag(name))
	case idSharedAvailable:
		p.SharedAvailable = Some(r.flag(name))
	}
}

func (r *reader) flag(name string) bool {
	v := r.uint8()
	if v > 1 {
		r.fail(ProtocolError, "%s is %d instead of 0 or 1", name, v)
	}
	return v == 1
}

func (r *reader) checkProperties(p *Properties) {
	switch {
	case p.ReceiveMaximum.Or(1) == 0:
		r.fail(ProtocolError, "Receive Maximum is 0")
	case p.MaximumPacketSize.Or(1) == 0:
		r.fail(ProtocolError, "Maximum Packet Size is 0")
	case p.TopicAlias.Or(1) == 0:
		r.fail(TopicAliasInvalid, "Topic Alias is 0")
	case slices.Contains(p.SubscriptionIDs, 0):
		r.fail(ProtocolError, "Subscription Identifier is 0")
	case p.MaximumQoS.Value > 1:
		r.fail(ProtocolError, "Maximum QoS is %d instead of 0 or 1", p.MaximumQoS.Value)
	case p.ResponseTopic.Present && !mqtttopic.ValidTopic(p.ResponseTopic.Value):
		r.fail(ProtocolError, "Response Topic %.64q is empty or contains a wildcard", p.ResponseTopic.Value)
	case p.AuthData.Present && !p.AuthMethod.Present:
		r.fail(ProtocolError, "Authentication Data requires an Authentication Method")
	}
}

// properties writes the properties, if the version has any.
func (w *writer) properties(p *Properties) {
	if w.version == V5 {
		w.sizedProperties(p, p.contentSize())
	}
}

func (w *writer) sizedProperties(p *Properties, contentSize int) {
	w.varint(contentSize)
	if contentSize > 0 {
		w.propertyValues(p)
	}
}

func (w *writer) propertyValues(p *Properties) {
	w.optionalFlag(idPayloadFormat, p.PayloadFormat)
	w.optionalUint32(idMessageExpiry, p.MessageExpiry)
	w.optionalString(idContentType, p.ContentType)
	w.optionalString(idResponseTopic, p.ResponseTopic)
	w.optionalBinary(idCorrelationData, p.CorrelationData)
	for _, id := range p.SubscriptionIDs {
		w.uint8(idSubscriptionIDs)
		w.varint(int(id))
	}
	w.optionalUint32(idSessionExpiry, p.SessionExpiry)
	w.optionalString(idAssignedClientID, p.AssignedClientID)
	w.optionalUint16(idServerKeepAlive, p.ServerKeepAlive)
	w.optionalString(idAuthMethod, p.AuthMethod)
	w.optionalBinary(idAuthData, p.AuthData)
	w.optionalFlag(idRequestProblemInfo, p.RequestProblemInfo)
	w.optionalUint32(idWillDelay, p.WillDelay)
	w.optionalFlag(idRequestResponseInfo, p.RequestResponseInfo)
	w.optionalString(idResponseInfo, p.ResponseInfo)
	w.optionalString(idServerReference, p.ServerReference)
	w.optionalString(idReasonString, p.ReasonString)
	w.optionalUint16(idReceiveMaximum, p.ReceiveMaximum)
	w.optionalUint16(idTopicAliasMaximum, p.TopicAliasMaximum)
	w.optionalUint16(idTopicAlias, p.TopicAlias)
	w.optionalUint8(idMaximumQoS, p.MaximumQoS)
	w.optionalFlag(idRetainAvailable, p.RetainAvailable)
	for _, u := range p.User {
		w.uint8(idUser)
		writeSized(w, u.Name)
		writeSized(w, u.Value)
	}
	w.optionalUint32(idMaximumPacketSize, p.MaximumPacketSize)
	w.optionalFlag(idWildcardsAvailable, p.WildcardsAvailable)
	w.optionalFlag(idSubscriptionIDsAvailable, p.SubscriptionIDsAvailable)
	w.optionalFlag(idSharedAvailable, p.SharedAvailable)
}

func (w *writer) optionalFlag(id uint8, o Optional[bool]) {
	if o.Present {
		w.numberProperty(id, 1, uint32(bit(o.Value, 1)))
	}
}

func (w *writer) optionalUint8(id uint8, o Optional[uint8]) {
	if o.Present {
		w.numberProperty(id, 1, uint32(o.Value))
	}
}

func (w *writer) optionalUint16(id uint8, o Optional[uint16]) {
	if o.Present {
		w.numberProperty(id, 2, uint32(o.Value))
	}
}

func (w *writer) optionalUint32(id uint8, o Optional[uint32]) {
	if o.Present {
		w.numberProperty(id, 4, o.Value)
	}
}

func (w *writer) optionalString(id uint8, o Optional[string]) {
	if o.Present {
		sizedProperty(w, id, o.Value)
	}
}

func (w *writer) optionalBinary(id uint8, o Optional[[]byte]) {
	if o.Present {
		sizedProperty(w, id, o.Value)
	}
}

func (w *writer) numberProperty(id uint8, size int, v uint32) {
	w.uint8(id)
	for i := size - 1; i >= 0; i-- {
		w.uint8(uint8(v >> (8 * i)))
	}
}

func sizedProperty[T string | []byte](w *writer, id uint8, v T) {
	w.uint8(id)
	writeSized(w, v)
}
