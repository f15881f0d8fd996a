package wire

import "trine/internal/protocol/rabbitmq/encoding"

// SASLMechanisms lists the mechanisms that the server offers.
type SASLMechanisms struct{ Mechanisms []string }

// Append implements Performative.
func (m *SASLMechanisms) Append(b []byte) []byte {
	b, start := beginFields(b, encoding.SASLMechanisms)
	return encoding.EndFields(appendSymbols(b, m.Mechanisms), start)
}

// Parse implements Performative.
func (m *SASLMechanisms) Parse(fields encoding.Value) *Error {
	r := fields.Elements()
	m.Mechanisms = r.Symbols()
	return malformed("sasl-mechanisms", r.Err())
}

// SASLInit selects a mechanism.
type SASLInit struct {
	Mechanism string
	Response  []byte // nil if the client waits for a challenge
}

// Append implements Performative.
func (i *SASLInit) Append(b []byte) []byte {
	b, start := beginFields(b, encoding.SASLInit)
	if b = encoding.AppendSymbol(b, i.Mechanism); i.Response != nil {
		b = encoding.AppendBinary(b, i.Response)
	}
	return encoding.EndFields(b, start)
}

// Parse implements Performative.
func (i *SASLInit) Parse(fields encoding.Value) *Error {
	r := fields.Elements()
	i.Mechanism, i.Response = string(require(&r, "mechanism").Text()), r.Binary()
	return malformed("sasl-init", r.Err())
}

// SASLCode is the result of a login.
type SASLCode uint8

// The results that the server sends.
const (
	SASLOK   SASLCode = 0
	SASLAuth SASLCode = 1 // the credentials were refused

)

// SASLOutcome ends the SASL exchange.
type SASLOutcome struct{ Code SASLCode }

// Append implements Performative.
func (o *SASLOutcome) Append(b []byte) []byte {
	b, start := beginFields(b, encoding.SASLOutcome)
	return encoding.EndFields(encoding.AppendUbyte(b, uint8(o.Code)), start)
}

// Parse implements Performative.
func (o *SASLOutcome) Parse(fields encoding.Value) *Error {
	r := fields.Elements()
	o.Code = SASLCode(require(&r, "code").Ubyte(0))
	return malformed("sasl-outcome", r.Err())
}
