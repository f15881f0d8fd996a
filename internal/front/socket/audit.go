package socket

import (
	"cmp"
	"strings"

	"trine/internal/front/audit"
	"trine/internal/front/events"
)

// Audited is a Wire that knows its node's audit log and the name of its protocol.
type Audited interface {
	AuditLog() (log *audit.Log, protocol string)
}

// AuditLog implements Audited. Some protocols belong to the front end of another, but have their own names in
// the audit log.
func (c *socket) AuditLog() (*audit.Log, string) {
	for _, protocol := range [...]string{"mqtt", "stomp", "stream", "rocketmq-grpc"} {
		if strings.Contains(c.s.o.Name, protocol) {
			return c.s.o.Events.Audit(), protocol
		}
	}
	return c.s.o.Events.Audit(), c.s.o.Protocol
}

// AuditLog implements Audited. The records become part of those of the HTTP request that the connection carries out.
func (w *Socketless) AuditLog() (*audit.Log, string) { return w.info.Effects.Log(), "" }

// AuditLogin adds a failed login to the audit log. RefuseLogin includes it; call it for a login that is refused in
// another way.
func AuditLogin(w Wire, user string, err error) {
	if Auditing(w) {
		user, reason := events.LoginFailure(user, err)
		Audit(w, audit.FailedLogin(user, reason, err))
	}
}

// Auditing reports whether Audit would use a record for this connection.
func Auditing(w Wire) bool {
	audited, ok := w.(Audited)
	if !ok {
		return false
	}
	log, _ := audited.AuditLog()
	return log.Enabled()
}

// Audit adds a record about a connection's client to the audit log. It sets the address and the protocol, unless r has
// them. It never blocks.
func Audit(w Wire, r audit.Record) {
	audited, ok := w.(Audited)
	if !ok {
		return
	}
	if log, protocol := audited.AuditLog(); log.Enabled() {
		if remote := w.Info().Remote; r.Address == "" && remote != nil {
			r.Address = remote.String()
		}
		r.Protocol = cmp.Or(r.Protocol, protocol)
		log.Add(r)
	}
}
