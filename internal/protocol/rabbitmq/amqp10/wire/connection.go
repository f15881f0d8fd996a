package wire

import (
	"math"

	"trine/internal/protocol/rabbitmq/encoding"
)

// Open negotiates the parameters of a connection.
type Open struct {
	ContainerID         string
	Hostname            string
	MaxFrameSize        uint32
	ChannelMax          uint16
	IdleTimeout         uint32 // milliseconds; 0 for none
	OfferedCapabilities []string
	Properties          encoding.Value
}

// Append implements Performative.
func (o *Open) Append(b []byte) []byte {
	b, start := beginFields(b, encoding.Open)
	b = encoding.AppendString(b, o.ContainerID)
	b = appendOptionalString(b, o.Hostname)
	b = encoding.AppendUint(b, o.MaxFrameSize)
	b = encoding.AppendUshort(b, o.ChannelMax)
	b = encoding.AppendUint(b, o.IdleTimeout)
	b = encoding.AppendNull(encoding.AppendNull(b)) // locales
	b = appendSymbols(b, o.OfferedCapabilities)
	b = encoding.AppendNull(b) // desired-capabilities
	b = encoding.AppendValue(b, o.Properties)
	return encoding.EndFields(b, start)
}

// Parse implements Performative.
func (o *Open) Parse(fields encoding.Value) *Error {
	r := fields.Elements()
	o.ContainerID = string(require(&r, "container-id").Text())
	o.Hostname = string(r.Text())
	o.MaxFrameSize = r.Uint(math.MaxUint32)
	o.ChannelMax = r.Ushort(math.MaxUint16)
	o.IdleTimeout = r.Uint(0)
	r.Next() // outgoing-locales
	r.Next() // incoming-locales
	o.OfferedCapabilities = r.Symbols()
	r.Next() // desired-capabilities
	o.Properties = readMap(&r)
	return malformed("open", r.Err())
}

// Close ends a connection.
type Close struct{ Error *Error }

// Append implements Performative.
func (c *Close) Append(b []byte) []byte {
	b, start := beginFields(b, encoding.Close)
	return encoding.EndFields(c.Error.append(b), start)
}

// Parse implements Performative.
func (c *Close) Parse(fields encoding.Value) *Error {
	r := fields.Elements()
	c.Error = readError(&r)
	return malformed("close", r.Err())
}

// Begin starts a session.
type Begin struct {
	RemoteChannel  Optional // set in a reply
	NextOutgoingID uint32
	IncomingWindow uint32
	OutgoingWindow uint32
	HandleMax      uint32
}

// Append implements Performative.
func (s *Begin) Append(b []byte) []byte {
	b, start := beginFields(b, encoding.Begin)
	if s.RemoteChannel.Set {
		b = encoding.AppendUshort(b, uint16(s.RemoteChannel.Value))
	} else {
		b = encoding.AppendNull(b)
	}
	for _, v := range [...]uint32{s.NextOutgoingID, s.IncomingWindow, s.OutgoingWindow, s.HandleMax} {
		b = encoding.AppendUint(b, v)
	}
	return encoding.EndFields(b, start)
}

// Parse implements Performative.
func (s *Begin) Parse(fields encoding.Value) *Error {
	r := fields.Elements()
	if s.RemoteChannel = readOptional(&r); s.RemoteChannel.Value > math.MaxUint16 {
		r.Fail(encoding.Error("remote-channel exceeds 65535"))
	}
	s.NextOutgoingID = requiredUint(&r, "next-outgoing-id")
	s.IncomingWindow = requiredUint(&r, "incoming-window")
	s.OutgoingWindow = requiredUint(&r, "outgoing-window")
	s.HandleMax = r.Uint(math.MaxUint32)
	return malformed("begin", r.Err())
}

// End ends a session.
type End struct{ Error *Error }

// Append implements Performative.
func (e *End) Append(b []byte) []byte {
	b, start := beginFields(b, encoding.End)
	return encoding.EndFields(e.Error.append(b), start)
}

// Parse implements Performative.
func (e *End) Parse(fields encoding.Value) *Error {
	r := fields.Elements()
	e.Error = readError(&r)
	return malformed("end", r.Err())
}
