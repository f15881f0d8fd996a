package front

import (
	"errors"

	"trine/internal/core"
)

// Refusal is what a client was refused.
type Refusal struct {
	User  string // as far as it is known
	Asked string // login, or a request's name
	Text  string // why

	Remedy *Remedy // set if a permission was missing
}

// Refuser is a Wire that passes refusals on.
type Refuser interface{ Refused(r Refusal) }

// Refuse has the node remember what the client of a connection was refused. Lock held.
func Refuse(w Wire, r Refusal) {
	switch s := w.(type) {
	case *socket:
		s.refuse(r)
	case Refuser:
		s.Refused(r)
	}
}

// RefuseLogin is Refuse for one who was not let in. Lock held.
func RefuseLogin(w Wire, user string, err error) {
	Refuse(w, Refusal{User: user, Asked: "login", Text: Why(err)})
}

// Why gives the reason in an error, without what was tried with whom where it says that apart.
func Why(err error) string {
	if e := (*core.Error)(nil); errors.As(err, &e) && e.Detail != "" {
		return e.Detail
	}
	return err.Error()
}

func (c *socket) refuse(r Refusal) {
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
		c.refuse(Refusal{Asked: "TLS", Text: "client sent a TLS handshake to a plaintext port"})
		c.alien = true
	}
}
