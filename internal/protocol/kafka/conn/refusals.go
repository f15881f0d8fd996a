package conn

import (
	"cmp"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front/events"
	"trine/internal/front/socket"
	"trine/internal/protocol/kafka/report"
	"trine/internal/service/auth"
)

// explainedNameMax keeps an explanation within the length that the protocol allows for a string.
const explainedNameMax = 1024

// Denied returns the first permissions that the request's acl.Check has denied.
func (r *Request) Denied() []auth.Need { return r.denied }

// NoteDenied records a permission that the handler has denied, unless another one was denied before.
func (r *Request) NoteDenied(need auth.Need) {
	if len(r.denied) == 0 {
		r.denied = append(r.denied, need)
	}
}

func (r *Request) recordFirstRefusal() {
	switch response := r.response.(type) {
	case interface{ Refusal() report.Refusal }:
		r.RecordRefusal(response.Refusal())
	case kmsg.Response:
		if r.Key != kmsg.ApiVersions { // its errors are part of the negotiation
			r.RecordRefusal(report.FirstRefusal(response, r.denied))
		}
	}
}

// RecordRefusal records a refusal as an event, unless it is zero. If a permission is missing, it also explains that in the
// response. The first refusal in a response is recorded automatically.
func (r *Request) RecordRefusal(refusal report.Refusal) {
	if refusal.Reason == "" {
		return
	}
	event := events.Refusal{User: r.conn.session.Who.User, Asked: strings.TrimSpace(r.Key.Name() + " " + refusal.Resource), Text: refusal.Reason}
	if d := r.denial(refusal.Missing); d != nil {
		event.Text, event.Remedy = report.RefusalName(refusal.Code)+": "+d.Reason(), d.Remedy()
		if refusal.AddMessage != nil && len(refusal.Missing.Resource.Name) <= explainedNameMax {
			refusal.AddMessage(event.Remedy.Append(d.Reason()))
		}
	}
	socket.Refuse(r.conn.w, event)
}

// denial returns why the client lacks a permission, or nil.
func (r *Request) denial(missing auth.Need) *auth.Denial {
	if missing.Op == "" || r.conn.server.cfg.Gate == nil {
		return nil
	}
	rules, who := r.conn.server.cfg.Gate.Snapshot(), r.conn.session.Who
	d := rules.Denial(who, missing)
	if r.Key != kmsg.FindCoordinator || d == nil || d.Why != auth.NothingSaid {
		return d
	}
	// The client is about to join the group or to begin a transaction. That permission includes describe.
	if missing.Op = auth.Read; missing.Resource.Type == auth.Transaction {
		missing.Op = auth.Write
	}
	return cmp.Or(rules.Denial(who, missing), d)
}

// recordRejection records a request that is malformed, or that has come before the login.
func (c *Conn) recordRejection(err *core.Error) {
	socket.Refuse(c.w, events.Refusal{User: c.session.Who.User, Asked: err.Op, Text: err.Detail})
	if err.Kind == core.Denied {
		socket.AuditLogin(c.w, c.session.Who.User, err)
	}
}
