package wire

import "trine/internal/protocol/rabbitmq/encoding"

// Role is the end of a link that a peer has.
type Role bool

// The roles.
const (
	Sender   Role = false
	Receiver Role = true
)

// SenderSettleMode specifies whether a sender settles its deliveries when it sends them.
type SenderSettleMode uint8

// The sender settle modes.
const (
	Unsettled SenderSettleMode = iota
	Settled
	Mixed
)

// String returns the name of the mode in the standard.
func (m SenderSettleMode) String() string { return [...]string{"unsettled", "settled", "mixed"}[m] }

// ReceiverSettleMode specifies whether a receiver settles a delivery before or after the sender does.
type ReceiverSettleMode uint8

// The receiver settle modes.
const (
	First ReceiverSettleMode = iota
	Second
)

// Attach attaches a link to a session.
type Attach struct {
	Name                 string
	Handle               uint32
	Role                 Role
	SenderSettleMode     SenderSettleMode
	ReceiverSettleMode   ReceiverSettleMode
	Source, Target       *Terminus
	Coordinator          bool // the target is a transaction coordinator, and Target is nil
	Recovery             bool // the peer has unsettled deliveries from an earlier attachment; only parsed
	InitialDeliveryCount Optional
	MaxMessageSize       uint64 // 0 for no limit
	OfferedCapabilities  []string
	Properties           encoding.Value
}

// Append implements Performative.
func (a *Attach) Append(b []byte) []byte {
	b, start := beginFields(b, encoding.Attach)
	b = encoding.AppendString(b, a.Name)
	b = encoding.AppendUint(b, a.Handle)
	b = encoding.AppendBool(b, bool(a.Role))
	b = encoding.AppendUbyte(b, uint8(a.SenderSettleMode))
	b = encoding.AppendUbyte(b, uint8(a.ReceiverSettleMode))
	b = a.Source.append(b, encoding.Source)
	if a.Coordinator {
		var list int
		b, list = beginFields(b, encoding.Coordinator)
		b = encoding.EndFields(b, list)
	} else {
		b = a.Target.append(b, encoding.Target)
	}
	b = encoding.AppendNull(encoding.AppendNull(b)) // unsettled, incomplete-unsettled
	b = a.InitialDeliveryCount.append(b)
	if a.MaxMessageSize > 0 {
		b = encoding.AppendUlong(b, a.MaxMessageSize)
	} else {
		b = encoding.AppendNull(b)
	}
	b = appendSymbols(b, a.OfferedCapabilities)
	b = encoding.AppendNull(b) // desired-capabilities
	b = encoding.AppendValue(b, a.Properties)
	return encoding.EndFields(b, start)
}

// Parse implements Performative.
func (a *Attach) Parse(fields encoding.Value) *Error {
	r := fields.Elements()
	*a = Attach{Name: string(require(&r, "name").Text())}
	a.Handle = requiredUint(&r, "handle")
	a.Role = Role(require(&r, "role").Bool(false))
	a.SenderSettleMode = SenderSettleMode(r.Ubyte(uint8(Mixed)))
	a.ReceiverSettleMode = ReceiverSettleMode(r.Ubyte(uint8(First)))
	if a.SenderSettleMode > Mixed || a.ReceiverSettleMode > Second {
		r.Fail(encoding.Error("unknown settle mode"))
	}
	a.Source = parseTerminus(&r, r.Typed(encoding.TypeList), encoding.Source)
	if target := r.Typed(encoding.TypeList); target.Descriptor() == encoding.Coordinator {
		a.Coordinator = true
	} else {
		a.Target = parseTerminus(&r, target, encoding.Target)
	}
	unsettled := r.Typed(encoding.TypeMap).Elements()
	a.Recovery = r.Bool(false) || unsettled.More()
	a.InitialDeliveryCount = readOptional(&r)
	a.MaxMessageSize = r.Ulong(0)
	a.OfferedCapabilities = r.Symbols()
	r.Next() // desired-capabilities
	a.Properties = readMap(&r)
	return malformed("attach", r.Err())
}

// Terminus is the source or the target of a link.
type Terminus struct {
	Address        []byte // nil for none
	Durable        uint32 // 0 for a transient terminus
	ExpiryPolicy   string
	Timeout        uint32
	Dynamic        bool
	NodeProperties encoding.Value
	Capabilities   []string

	// Only a source has these fields.
	DistributionMode string
	Filter           encoding.Value
	DefaultOutcome   encoding.Value
	Outcomes         []string
}

// append appends a source or a target, or null if t is nil.
func (t *Terminus) append(b []byte, d encoding.Descriptor) []byte {
	if t == nil {
		return encoding.AppendNull(b)
	}
	b, start := beginFields(b, d)
	if t.Address != nil {
		b = encoding.AppendString(b, t.Address)
	} else {
		b = encoding.AppendNull(b)
	}
	b = encoding.AppendUint(b, t.Durable)
	b = appendOptionalSymbol(b, t.ExpiryPolicy)
	b = encoding.AppendUint(b, t.Timeout)
	b = encoding.AppendBool(b, t.Dynamic)
	b = encoding.AppendValue(b, t.NodeProperties)
	if d == encoding.Source {
		b = appendOptionalSymbol(b, t.DistributionMode)
		b = encoding.AppendValue(b, t.Filter)
		b = encoding.AppendValue(b, t.DefaultOutcome)
		b = appendSymbols(b, t.Outcomes)
	}
	return encoding.EndFields(appendSymbols(b, t.Capabilities), start)
}

// parseTerminus decodes v, which must be null or have the descriptor d. It reports errors to parent.
func parseTerminus(parent *encoding.Reader, v encoding.Value, d encoding.Descriptor) *Terminus {
	if v.IsNull() {
		return nil
	}
	if v.Descriptor() != d {
		parent.Fail(encoding.Error("source or target has an unknown descriptor"))
		return nil
	}
	parent.Fail(v.Validate())
	r := v.Elements()
	t := &Terminus{Address: r.Text(), Durable: r.Uint(0), ExpiryPolicy: string(r.Text()), Timeout: r.Uint(0),
		Dynamic: r.Bool(false), NodeProperties: r.Typed(encoding.TypeMap)}
	if d == encoding.Source {
		t.DistributionMode = string(r.Text())
		t.Filter = r.Typed(encoding.TypeMap)
		t.DefaultOutcome = r.Next()
		t.Outcomes = r.Symbols()
	}
	t.Capabilities = r.Symbols()
	parent.Fail(r.Err())
	return t
}

// Detach detaches a link.
type Detach struct {
	Handle uint32
	Closed bool
	Error  *Error
}

// Append implements Performative.
func (d *Detach) Append(b []byte) []byte {
	b, start := beginFields(b, encoding.Detach)
	b = encoding.AppendUint(b, d.Handle)
	b = encoding.AppendBool(b, d.Closed)
	return encoding.EndFields(d.Error.append(b), start)
}

// Parse implements Performative.
func (d *Detach) Parse(fields encoding.Value) *Error {
	r := fields.Elements()
	d.Handle, d.Closed, d.Error = requiredUint(&r, "handle"), r.Bool(false), readError(&r)
	return malformed("detach", r.Err())
}

// Flow updates the window of a session and, if Handle is set, the credit of a link.
type Flow struct {
	NextIncomingID Optional
	IncomingWindow uint32
	NextOutgoingID uint32
	OutgoingWindow uint32

	Handle        Optional
	DeliveryCount Optional
	LinkCredit    Optional
	Available     Optional
	Drain, Echo   bool
	Properties    encoding.Value
}

// Append implements Performative.
func (f *Flow) Append(b []byte) []byte {
	b, start := beginFields(b, encoding.Flow)
	b = f.NextIncomingID.append(b)
	b = encoding.AppendUint(b, f.IncomingWindow)
	b = encoding.AppendUint(b, f.NextOutgoingID)
	b = encoding.AppendUint(b, f.OutgoingWindow)
	if !f.Handle.Set && !f.Echo {
		return encoding.EndList(b, start, 4)
	}
	for _, o := range [...]Optional{f.Handle, f.DeliveryCount, f.LinkCredit, f.Available} {
		b = o.append(b)
	}
	b = encoding.AppendBool(encoding.AppendBool(b, f.Drain), f.Echo)
	if f.Properties.IsNull() {
		return encoding.EndList(b, start, 10)
	}
	return encoding.EndList(encoding.AppendValue(b, f.Properties), start, 11)
}

// Parse implements Performative.
func (f *Flow) Parse(fields encoding.Value) *Error {
	r := fields.Elements()
	f.NextIncomingID = readOptional(&r)
	f.IncomingWindow = requiredUint(&r, "incoming-window")
	f.NextOutgoingID = requiredUint(&r, "next-outgoing-id")
	f.OutgoingWindow = requiredUint(&r, "outgoing-window")
	f.Handle, f.DeliveryCount = readOptional(&r), readOptional(&r)
	f.LinkCredit, f.Available = readOptional(&r), readOptional(&r)
	f.Drain, f.Echo = r.Bool(false), r.Bool(false)
	f.Properties = readMap(&r)
	return malformed("flow", r.Err())
}
