package socket

import "trine/internal/front/events"

// Refuser is a Wire that passes refusals on.
type Refuser interface{ Refused(r events.Refusal) }

// Refuse has the node remember what the client of a connection was refused. Lock held.
func Refuse(w Wire, r events.Refusal) {
	switch s := w.(type) {
	case *socket:
		s.refuse(r)
	case Refuser:
		s.Refused(r)
	}
}

// RefuseLogin is Refuse for one who was not let in. Lock held.
func RefuseLogin(w Wire, user string, err error) {
	user, reason := events.LoginFailure(user, err)
	Refuse(w, events.Refusal{User: user, Asked: "login", Text: reason})
	AuditLogin(w, user, err)
}

func (c *socket) refuse(r events.Refusal) {
	if c.alien {
		return // all that follows from it was said with that
	}
	c.s.o.Events.Refuse(r.Event(c.s.o.Protocol, c.info.Remote.String()))
}

// TLS begins with these bytes, whatever its version.
const tlsHandshake, tlsMajor = 0x16, 3

// greet looks at a client's first bytes, where TLS is not spoken. Lock held.
func (c *socket) greet(b []byte) {
	if c.info.TLS == nil && len(b) > 1 && b[0] == tlsHandshake && b[1] == tlsMajor {
		c.refuse(events.Refusal{Asked: "TLS", Text: "client sent a TLS handshake to a plaintext port"})
		c.alien = true
	}
}
