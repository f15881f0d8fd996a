package wire

import "trine/internal/protocol/rabbitmq/mqtttopic"

// RetainHandling says when a subscription receives the retained messages that match it.
type RetainHandling uint8

// The values of Retain Handling.
const (
	SendRetained      RetainHandling = iota // on every SUBSCRIBE
	SendRetainedIfNew                       // unless the subscription already exists
	SendNoRetained
)

// The bits of a subscription's options.
const (
	optionQoS               = 0x03
	optionNoLocal           = 0x04
	optionRetainAsPublished = 0x08
	optionRetainHandling    = 0x30
	optionReserved          = 0xC0
)

// Subscription is a topic filter with its options. Before 5.0, the only option is QoS.
type Subscription struct {
	Filter            string // including the prefix of a shared subscription; see [mqtttopic.SplitShared]
	QoS               uint8
	NoLocal           bool
	RetainAsPublished bool
	RetainHandling    RetainHandling
}

// Options returns the options as they are encoded in 5.0.
func (s Subscription) Options() byte {
	return s.QoS | bit(s.NoLocal, optionNoLocal) | bit(s.RetainAsPublished, optionRetainAsPublished) | byte(s.RetainHandling)<<4
}

// NewSubscription returns the subscription with the given filter and encoded options. It does not validate them.
func NewSubscription(filter string, options byte) Subscription {
	return Subscription{
		Filter:            filter,
		QoS:               options & optionQoS,
		NoLocal:           options&optionNoLocal != 0,
		RetainAsPublished: options&optionRetainAsPublished != 0,
		RetainHandling:    RetainHandling(options & optionRetainHandling >> 4),
	}
}

// Subscribe is a SUBSCRIBE packet.
type Subscribe struct {
	PacketID      uint16
	Subscriptions []Subscription
	Properties    Properties
}

// Decode replaces p with the packet in body.
func (p *Subscribe) Decode(v Version, body []byte) error {
	*p = Subscribe{}
	r := reader{rest: body, version: v, packet: TypeSubscribe}
	p.PacketID = r.packetID()
	r.properties(&p.Properties)
	r.requireMore("topic filter")
	for r.more() {
		r.checkLength(len(p.Subscriptions), "topic filters")
		p.Subscriptions = append(p.Subscriptions, r.subscription())
	}
	return r.err
}

func (r *reader) requireMore(name string) {
	if !r.more() {
		r.fail(ProtocolError, "at least one %s is required", name)
	}
}

func (r *reader) subscription() Subscription {
	filter, options := r.filter(), r.uint8()
	s := NewSubscription(filter, options)
	_, _, shared := mqtttopic.SplitShared(filter)
	switch {
	case options&optionReserved != 0 || r.version != V5 && options&^optionQoS != 0:
		r.fail(MalformedPacket, "reserved bits are set in the options of %.64q", filter)
	case s.QoS == 3:
		r.fail(ProtocolError, "the QoS of %.64q is 3", filter)
	case s.RetainHandling > SendNoRetained:
		r.fail(ProtocolError, "the Retain Handling of %.64q is 3", filter)
	case s.NoLocal && shared:
		r.fail(ProtocolError, "No Local is set for the shared subscription %.64q", filter)
	}
	return s
}

// Append appends the packet to b.
func (p *Subscribe) Append(v Version, b []byte) []byte {
	w := writer{out: b, version: v}
	body := w.begin(TypeSubscribe)
	w.uint16(p.PacketID)
	w.properties(&p.Properties)
	for _, s := range p.Subscriptions {
		writeSized(&w, s.Filter)
		if v == V5 {
			w.uint8(s.Options())
		} else {
			w.uint8(s.QoS)
		}
	}
	return w.end(body)
}

// Suback is a SUBACK packet.
type Suback struct {
	PacketID   uint16
	Reasons    []Reason // for each filter, the granted QoS or a failure
	Properties Properties
}

// Decode replaces p with the packet in body.
func (p *Suback) Decode(v Version, body []byte) error {
	*p = Suback{}
	r := reader{rest: body, version: v, packet: TypeSuback}
	p.PacketID = r.packetID()
	r.properties(&p.Properties)
	p.Reasons = r.reasons()
	return r.err
}

func (r *reader) reasons() []Reason {
	r.requireMore("reason code")
	codes := make([]Reason, 0, len(r.rest))
	for r.more() {
		code := r.reason()
		if r.version != V5 && code > UnspecifiedError {
			r.fail(ProtocolError, "unknown return code 0x%02X", uint8(code))
		}
		codes = append(codes, code)
	}
	return codes
}

// Append appends the packet to b. Before 5.0, every failure is encoded as 0x80.
func (p *Suback) Append(v Version, b []byte) []byte {
	w := writer{out: b, version: v}
	body := w.begin(TypeSuback)
	w.uint16(p.PacketID)
	w.properties(&p.Properties)
	for _, code := range p.Reasons {
		if v != V5 && code.Failed() {
			code = UnspecifiedError
		}
		w.uint8(uint8(code))
	}
	return w.end(body)
}

// Unsubscribe is an UNSUBSCRIBE packet.
type Unsubscribe struct {
	PacketID   uint16
	Filters    []string
	Properties Properties
}

// Decode replaces p with the packet in body.
func (p *Unsubscribe) Decode(v Version, body []byte) error {
	*p = Unsubscribe{}
	r := reader{rest: body, version: v, packet: TypeUnsubscribe}
	p.PacketID = r.packetID()
	r.properties(&p.Properties)
	r.requireMore("topic filter")
	for r.more() {
		r.checkLength(len(p.Filters), "topic filters")
		p.Filters = append(p.Filters, r.filter())
	}
	return r.err
}

// Append appends the packet to b.
func (p *Unsubscribe) Append(v Version, b []byte) []byte {
	w := writer{out: b, version: v}
	body := w.begin(TypeUnsubscribe)
	w.uint16(p.PacketID)
	w.properties(&p.Properties)
	for _, filter := range p.Filters {
		writeSized(&w, filter)
	}
	return w.end(body)
}

// Unsuback is an UNSUBACK packet.
type Unsuback struct {
	PacketID   uint16
	Reasons    []Reason // one for each filter; only in 5.0
	Properties Properties
}

// Decode replaces p with the packet in body.
func (p *Unsuback) Decode(v Version, body []byte) error {
	*p = Unsuback{}
	r := reader{rest: body, version: v, packet: TypeUnsuback}
	p.PacketID = r.packetID()
	if v == V5 {
		r.properties(&p.Properties)
		p.Reasons = r.reasons()
	}
	return r.finish()
}

// Append appends the packet to b.
func (p *Unsuback) Append(v Version, b []byte) []byte {
	w := writer{out: b, version: v}
	body := w.begin(TypeUnsuback)
	w.uint16(p.PacketID)
	if v == V5 {
		w.properties(&p.Properties)
		for _, code := range p.Reasons {
			w.uint8(uint8(code))
		}
	}
	return w.end(body)
}
