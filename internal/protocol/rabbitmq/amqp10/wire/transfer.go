package wire

import "trine/internal/protocol/rabbitmq/encoding"

// TagMax is the maximum size of a delivery tag in bytes.
const TagMax = 32

// Transfer carries a message, or a part of one, in the payload of its frame.
type Transfer struct {
	Handle             uint32
	DeliveryID         Optional // required in the first transfer of a delivery
	Tag                []byte   // at most TagMax bytes
	MessageFormat      uint32
	Settled            bool
	More               bool // further transfers of this delivery follow
	ReceiverSettleMode ReceiverSettleMode
	Aborted            bool // the receiver must discard the delivery
}

// Append implements Performative. The size of the result does not depend on More.
func (t *Transfer) Append(b []byte) []byte {
	b, start := beginShortFields(b, encoding.Transfer)
	b = encoding.AppendUint(b, t.Handle)
	b = t.DeliveryID.append(b)
	b = encoding.AppendBinary(b, t.Tag)
	b = encoding.AppendUint(b, t.MessageFormat)
	b = encoding.AppendBool(encoding.AppendBool(b, t.Settled), t.More)
	if t.ReceiverSettleMode == First && !t.Aborted {
		return endShortFields(b, start, 6)
	}
	b = encoding.AppendUbyte(b, uint8(t.ReceiverSettleMode))
	b = encoding.AppendNull(encoding.AppendNull(b)) // state, resume
	return endShortFields(encoding.AppendBool(b, t.Aborted), start, 10)
}

// Parse implements Performative.
func (t *Transfer) Parse(fields encoding.Value) *Error {
	r := fields.Elements()
	*t = Transfer{Handle: requiredUint(&r, "handle"), DeliveryID: readOptional(&r), Tag: r.Binary(),
		MessageFormat: r.Uint(0), Settled: r.Bool(false)}
	if r.More() {
		t.More = r.Bool(false)
	}
	if r.More() {
		t.ReceiverSettleMode = ReceiverSettleMode(r.Ubyte(uint8(First)))
		r.Next() // state
		r.Next() // resume
		t.Aborted = r.Bool(false)
	}
	if len(t.Tag) > TagMax {
		r.Fail(encoding.Error("delivery-tag exceeds 32 bytes"))
	}
	return malformed("transfer", r.Err())
}

// State is the state of a delivery.
type State struct {
	Kind encoding.Descriptor // such as encoding.Accepted; 0 for none

	Error *Error // of Rejected

	// These are the fields of Modified.
	DeliveryFailed    bool
	UndeliverableHere bool
	Annotations       encoding.Value
}

// Append appends the state, or null if there is none.
func (s *State) Append(b []byte) []byte {
	if s.Kind == 0 {
		return encoding.AppendNull(b)
	}
	b, start := beginFields(b, s.Kind)
	switch s.Kind {
	case encoding.Rejected:
		b = s.Error.append(b)
	case encoding.Modified:
		b = encoding.AppendBool(encoding.AppendBool(b, s.DeliveryFailed), s.UndeliverableHere)
		b = encoding.AppendValue(b, s.Annotations)
	}
	return encoding.EndFields(b, start)
}

func (s *State) read(parent *encoding.Reader) {
	v := parent.Typed(encoding.TypeList)
	*s = State{Kind: v.Descriptor()}
	if s.Kind != encoding.Rejected && s.Kind != encoding.Modified {
		return
	}
	r := v.Elements()
	if s.Kind == encoding.Rejected {
		s.Error = readError(&r)
	} else {
		s.DeliveryFailed, s.UndeliverableHere, s.Annotations = r.Bool(false), r.Bool(false), readMap(&r)
	}
	parent.Fail(r.Err())
}

// Disposition reports the state of the deliveries with IDs from First through Last.
type Disposition struct {
	Role        Role
	First, Last uint32
	Settled     bool
	State       State
}

// Append implements Performative.
func (d *Disposition) Append(b []byte) []byte {
	b, start := beginFields(b, encoding.Disposition)
	b = encoding.AppendBool(b, bool(d.Role))
	b = encoding.AppendUint(b, d.First)
	b = Optional{d.Last, d.Last != d.First}.append(b)
	b = encoding.AppendBool(b, d.Settled)
	return encoding.EndList(d.State.Append(b), start, 5)
}

// Parse implements Performative.
func (d *Disposition) Parse(fields encoding.Value) *Error {
	r := fields.Elements()
	role, set := r.Typed(encoding.TypeBool).Bool()
	if !set {
		r.Fail(encoding.Error("mandatory field role is not set"))
	}
	d.Role, d.First = Role(role), requiredUint(&r, "first")
	d.Last, d.Settled = r.Uint(d.First), r.Bool(false)
	d.State.read(&r)
	return malformed("disposition", r.Err())
}
