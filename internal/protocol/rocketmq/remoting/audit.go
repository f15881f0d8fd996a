package remoting

import (
	"strconv"

	"trine/internal/front/audit"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/wire"
)

// pendingAudit holds the audit records of a request that has no result yet.
type pendingAudit struct {
	records []audit.Record
	effects audit.Effects
}

// auditState is the part of a Conn that tracks administrative requests.
type auditState struct {
	current    *pendingAudit // of the present request, or nil
	pending    map[*pendingAudit]bool
	registered bool // the client is a broker whose registration was recorded; it repeats that as a heartbeat
}

// Audit arranges for the present request to be recorded with its result, unless rule is nil. user must
// have been authenticated, or be empty. Calling it again for a request that is served again has no effect.
func (c *Conn) Audit(rule *AuditRule, user string) {
	if c.audits.current != nil {
		return
	}
	if records := c.requestedChanges(rule, user); records != nil {
		if c.audits.pending == nil {
			c.audits.pending = map[*pendingAudit]bool{}
		}
		c.audits.current = &pendingAudit{records: records}
		c.audits.pending[c.audits.current] = true
	}
}

// Effects returns where to report what a request changes. It is nil unless the request is recorded.
func (a Ask) Effects() *audit.Effects {
	if a.audit == nil {
		return nil
	}
	return &a.audit.effects
}

// AuditDenial records that user lacks the permission for the present request, unless rule is nil.
func (c *Conn) AuditDenial(rule *AuditRule, user, reason string) {
	c.record(&pendingAudit{records: c.requestedChanges(rule, user)}, audit.Denied, reason)
}

func (c *Conn) requestedChanges(rule *AuditRule, user string) []audit.Record {
	if rule == nil || !socket.Auditing(c.W) || c.Cmd.Code == wire.RegisterBroker && c.audits.registered {
		return nil
	}
	records := changesIn(&c.Cmd, rule)
	for i := range records {
		records[i].User = user
	}
	return records
}

// finishAudit records the result of a request, unless that was done before.
func (c *Conn) finishAudit(a Ask, code int, remark string) {
	if a.audit == nil || !c.audits.pending[a.audit] {
		return
	}
	delete(c.audits.pending, a.audit)
	if code == wire.Success {
		c.audits.registered = c.audits.registered || a.code == wire.RegisterBroker
		c.record(a.audit, audit.Success, "")
		return
	}
	if remark == "" || a.code == wire.UpdateBrokerConfig || a.code == wire.UpdateNameSrvConf { // these quote the values
		remark = "response code " + strconv.Itoa(code)
	}
	c.record(a.audit, audit.Failure, remark)
}

// abandonAudits records the requests that are still in progress when the connection ends.
func (c *Conn) abandonAudits() {
	for p := range c.audits.pending {
		c.record(p, audit.Failure, audit.UnknownResult)
	}
	c.audits.pending = nil
}

func (c *Conn) record(p *pendingAudit, outcome audit.Outcome, reason string) {
	for i := range p.records {
		p.records[i].Outcome, p.records[i].Reason = outcome, reason
	}
	for _, r := range p.effects.Resolve(audit.LimitFailures(p.records)...) {
		socket.Audit(c.W, r)
	}
}
