package wire

// The flags of a CONNECT packet.
const (
	connectReserved   = 0x01
	connectCleanStart = 0x02
	connectWill       = 0x04
	connectWillQoS    = 0x18
	connectWillRetain = 0x20
	connectPassword   = 0x40
	connectUsername   = 0x80
)

// levelBridge is set in the protocol level by a Mosquitto bridge before MQTT 5.0.
const levelBridge Version = 0x80

// Connect is a CONNECT packet.
type Connect struct {
	Version    Version
	CleanStart bool   // Clean Session before 5.0
	KeepAlive  uint16 // seconds
	ClientID   string // empty if the server should assign one
	Will       *Will
	Username   Optional[string]
	Password   Optional[[]byte]
	Properties Properties

	// Bridge asks that all subscriptions have the options No Local and Retain As Published. No standard defines it.
	Bridge bool
}

// Will is the message that the server publishes if a connection ends abnormally.
type Will struct {
	Topic      string
	Payload    []byte
	QoS        uint8
	Retain     bool
	Properties Properties
}

func protocolName(v Version) string {
	if v == V31 {
		return "MQIsdp"
	}
	return "MQTT"
}

// Decode replaces p with the packet in body. Even after an error, p.Version is the version in which to send the
// CONNACK. It is V311 for an unsupported protocol level, and zero if the client does not speak MQTT at all.
func (p *Connect) Decode(body []byte) error {
	*p = Connect{}
	r := reader{rest: body, packet: TypeConnect}
	name, level := string(r.binary()), Version(r.uint8())
	if level == levelBridge|V31 || level == levelBridge|V311 {
		p.Bridge, level = true, level&^levelBridge
	}
	switch {
	case r.err != nil:
		return r.err
	case name != protocolName(V31) && name != protocolName(V311):
		return errorf(UnsupportedProtocolVersion, "unknown protocol name %.16q", name)
	case level < V31 || level > V5 || name != protocolName(level):
		p.Version = V311
		return errorf(UnsupportedProtocolVersion, "unsupported protocol %s level %d (use MQTT 3.1, 3.1.1 or 5.0)", name, uint8(level))
	}
	p.Version, r.version = level, level
	flags := r.connectFlags()
	p.CleanStart = flags&connectCleanStart != 0
	p.KeepAlive = r.uint16()
	r.properties(&p.Properties)
	p.ClientID = r.string("the client identifier")
	if flags&connectWill != 0 {
		p.Will = r.will(flags)
	}
	// MQTT 3.1 allows the packet to end before the credentials that its flags announce.
	if flags&connectUsername != 0 && (level != V31 || r.more()) {
		p.Username = Some(r.string("the user name"))
	}
	if flags&connectPassword != 0 && (level != V31 || r.more()) {
		p.Password = Some(r.binary())
	}
	switch {
	case r.finish() != nil || p.ClientID != "":
	case level == V31:
		r.fail(ClientIDNotValid, "MQTT 3.1 requires a client identifier")
	case level == V311 && !p.CleanStart:
		r.fail(ClientIDNotValid, "a persistent session requires a client identifier")
	}
	return r.err
}

func (r *reader) connectFlags() byte {
	flags := r.uint8()
	if r.version == V31 { // It ignores the flags that have no meaning.
		flags &^= connectReserved | bit(flags&connectWill == 0, connectWillQoS|connectWillRetain)
	}
	switch {
	case flags&connectReserved != 0:
		r.fail(MalformedPacket, "the reserved flag is set")
	case flags&connectWill == 0 && flags&(connectWillQoS|connectWillRetain) != 0:
		r.fail(MalformedPacket, "Will QoS or Will Retain is set without a will")
	case flags&connectWillQoS == connectWillQoS:
		r.fail(MalformedPacket, "Will QoS is 3")
	case r.version != V5 && flags&(connectUsername|connectPassword) == connectPassword:
		r.fail(MalformedPacket, "a password requires a user name before MQTT 5.0")
	}
	return flags
}

func (r *reader) will(flags byte) *Will {
	will := &Will{QoS: flags & connectWillQoS >> 3, Retain: flags&connectWillRetain != 0}
	r.packet = TypeWill
	r.properties(&will.Properties)
	will.Topic = r.string("the topic")
	r.checkTopic(will.Topic)
	will.Payload = r.binary()
	r.packet = TypeConnect
	return will
}

// Append appends the packet to b, in the version p.Version.
func (p *Connect) Append(b []byte) []byte {
	flags := bit(p.CleanStart, connectCleanStart) | bit(p.Username.Present, connectUsername) | bit(p.Password.Present, connectPassword)
	if p.Will != nil {
		flags |= connectWill | p.Will.QoS<<3 | bit(p.Will.Retain, connectWillRetain)
	}
	w := writer{out: b, version: p.Version}
	body := w.begin(TypeConnect)
	writeSized(&w, protocolName(p.Version))
	w.uint8(uint8(p.Version) | bit(p.Bridge, byte(levelBridge)))
	w.uint8(flags)
	w.uint16(p.KeepAlive)
	w.properties(&p.Properties)
	writeSized(&w, p.ClientID)
	if p.Will != nil {
		w.properties(&p.Will.Properties)
		writeSized(&w, p.Will.Topic)
		writeSized(&w, p.Will.Payload)
	}
	if p.Username.Present {
		writeSized(&w, p.Username.Value)
	}
	if p.Password.Present {
		writeSized(&w, p.Password.Value)
	}
	return w.end(body)
}

// Connack is a CONNACK packet.
type Connack struct {
	SessionPresent bool // not in 3.1
	Reason         Reason
	Properties     Properties
}

// Decode replaces p with the packet in body. It converts a return code of 3.1 or 3.1.1 to a reason code.
func (p *Connack) Decode(v Version, body []byte) error {
	*p = Connack{}
	r := reader{rest: body, version: v, packet: TypeConnack}
	if v != V31 {
		p.SessionPresent = r.flag("Session Present")
	} else {
		r.uint8()
	}
	if v == V5 {
		p.Reason = r.reason()
	} else if code := r.uint8(); int(code) < len(connackReasons) {
		p.Reason = connackReasons[code]
	} else {
		r.fail(ProtocolError, "unknown return code %d", code)
	}
	if p.SessionPresent && p.Reason != Success {
		r.fail(ProtocolError, "Session Present is set although the connection is refused")
	}
	r.properties(&p.Properties)
	return r.finish()
}

// Append appends the packet to b. Before 5.0, it converts the reason with [Reason.ConnackCode].
func (p *Connack) Append(v Version, b []byte) []byte {
	code := uint8(p.Reason)
	if v != V5 {
		code, _ = p.Reason.ConnackCode()
	}
	w := writer{out: b, version: v}
	body := w.begin(TypeConnack)
	w.uint8(bit(p.SessionPresent && v != V31, 1))
	w.uint8(code)
	w.properties(&p.Properties)
	return w.end(body)
}

// Disconnect is a DISCONNECT packet. Before 5.0, it has no fields, and only clients may send it.
type Disconnect struct {
	Reason     Reason
	Properties Properties
}

// Decode replaces p with the packet in body.
func (p *Disconnect) Decode(v Version, body []byte) error {
	*p = Disconnect{}
	r := reader{rest: body, version: v, packet: TypeDisconnect}
	p.Reason = r.outcome(&p.Properties)
	return r.finish()
}

// Append appends the packet to b.
func (p *Disconnect) Append(v Version, b []byte) []byte {
	w := writer{out: b, version: v}
	body := w.begin(TypeDisconnect)
	w.outcome(p.Reason, &p.Properties)
	return w.end(body)
}

// Auth is an AUTH packet, which exists only in 5.0.
type Auth struct {
	Reason     Reason
	Properties Properties
}

// Decode replaces p with the packet in body.
func (p *Auth) Decode(body []byte) error {
	*p = Auth{}
	r := reader{rest: body, version: V5, packet: TypeAuth}
	p.Reason = r.outcome(&p.Properties)
	if len(body) > 0 && !p.Properties.AuthMethod.Present {
		r.fail(ProtocolError, "Authentication Method is missing")
	}
	return r.finish()
}

// Append appends the packet to b.
func (p *Auth) Append(b []byte) []byte {
	w := writer{out: b, version: V5}
	body := w.begin(TypeAuth)
	w.outcome(p.Reason, &p.Properties)
	return w.end(body)
}
