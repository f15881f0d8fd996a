package conn

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/front/audit"
	"trine/internal/front/socket"
	"trine/internal/protocol/kafka/report"
)

// beginAudit notes the changes that an administrative request asks for. It must precede the permission check, which
// removes the denied parts from req.
func (r *Request) beginAudit(req kmsg.Request) {
	if c := r.conn; r.api.Audit != nil && socket.Auditing(c.w) {
		c.changes, c.effects = r.api.Audit(req), new(audit.Effects)
	}
}

// finishAudit records the changes of the request in progress. response is nil if the connection was closed first.
// There is at most one such request, because only Produce requests overlap.
func (c *Conn) finishAudit(response Response) {
	if c.changes == nil {
		return
	}
	records, effects := report.Results(c.changes, response), c.effects
	c.changes, c.effects = nil, nil
	for i := range records {
		records[i].User, records[i].Backend = c.session.Who.User, c.session.Who.AuditBackend()
	}
	for _, record := range effects.Resolve(audit.LimitFailures(records)...) {
		socket.Audit(c.w, record)
	}
}

// AuditEffects returns where the request's changes of users and rules are collected for its audit records, or nil.
func (r *Request) AuditEffects() *audit.Effects { return r.conn.effects }

// Auditor returns a function that records a change that the client causes without asking for it. That function needs no
// lock, so it also works after the client has disconnected.
func (c Client) Auditor() func(audit.Record) {
	w, who := c.conn.w, c.conn.session.Who
	return func(record audit.Record) {
		record.User, record.Backend = who.User, who.AuditBackend()
		socket.Audit(w, record)
	}
}
