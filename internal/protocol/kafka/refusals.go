package kafka

import (
	"cmp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front/events"
	"trine/internal/front/socket"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/service/auth"
)

// remember records the first refusal in a response as an event.
func (r *request) remember() {
	switch a := r.response.(type) {
	case *producing:
		r.report(a.refusal())
	case *fetching:
		for i := range a.parts {
			if p := &a.parts[i]; p.denied {
				name := p.Topic
				if p.topic != nil {
					name = p.topic.name
				}
				r.report(topicRefusal(auth.Read, name))
				return
			}
		}
	case *shareAnswer:
		for i := range a.parts {
			p := &a.parts[i]
			if p.Code != errcode.TopicAuthorizationFailed && p.ack != errcode.TopicAuthorizationFailed {
				continue
			}
			if t := r.c.f.topics.getID(p.Topic); t != nil {
				r.report(topicRefusal(auth.Read, t.name))
				return
			}
		}
	case kmsg.Response:
		if r.key == kmsg.ApiVersions { // its errors are part of the negotiation
			return
		}
		if what, found := refusalsIn(a); found {
			what.attribute(r.denied)
			r.report(what)
		}
	}
}

func need(op auth.Op, kind auth.Type, name string) auth.Need {
	return auth.Need{Resource: auth.Resource{Type: kind, Name: name}, Op: op}
}

func topicRefusal(op auth.Op, topic string) Refusal {
	const code = errcode.TopicAuthorizationFailed
	return Refusal{Of: topic, Text: refusalName(code), code: code, missing: need(op, auth.Queue, topic)}
}

// refusal returns the first refusal of a batch, or a zero Refusal.
func (p *producing) refusal() Refusal {
	for _, t := range p.topics {
		for i := t.from; i < t.to; i++ {
			part := &p.parts[i]
			if part.code == errcode.None || refusalName(part.code) == "" && !part.noMemory {
				continue
			}
			what := Refusal{Of: cmp.Or(p.topicName(part), t.name), Text: kerr.TypedErrorForCode(part.code).Message, code: part.code}
			switch {
			case part.why != "":
				what.Text += ": " + part.why
			case part.denied:
				what.missing = need(auth.Write, auth.Queue, what.Of)
			case part.code == errcode.TransactionalIDAuthorizationFailed && p.txn != nil:
				what.missing = need(auth.Write, auth.Transaction, *p.txn)
			}
			if t.name != "" { // a client that sent only the ID must not learn the name
				what.setMessage = func(text string) { part.why = text }
			}
			return what
		}
	}
	return Refusal{}
}

// deniedTypes maps each authorization error to the resource type that it is about.
var deniedTypes = map[int16]auth.Type{
	errcode.TopicAuthorizationFailed: auth.Queue, errcode.GroupAuthorizationFailed: auth.Group,
	errcode.ClusterAuthorizationFailed: auth.Cluster, errcode.TransactionalIDAuthorizationFailed: auth.Transaction,
}

// attribute finds the permission that caused the refusal among those that were denied during the request.
func (r *Refusal) attribute(denied []auth.Need) {
	ofType := func(n auth.Need) bool { return n.Resource.Type == deniedTypes[r.code] }
	i := slices.IndexFunc(denied, func(n auth.Need) bool { return ofType(n) && n.Resource.Name == r.Of })
	if i < 0 {
		if i = slices.IndexFunc(denied, ofType); i < 0 {
			return
		}
		if r.nested && r.code == errcode.TopicAuthorizationFailed {
			r.setMessage = nil // the client has not named the topic, and may not know it
		}
	}
	r.missing = denied[i]
}

// report records a refusal, unless it is zero. If a permission is missing, it also explains that in the response.
func (r *request) report(what Refusal) {
	if what.Text == "" {
		return
	}
	refusal := events.Refusal{User: r.c.session.Who.User, Asked: strings.TrimSpace(r.key.Name() + " " + what.Of), Text: what.Text}
	if d := r.denial(what.missing); d != nil {
		refusal.Text, refusal.Remedy = refusalName(what.code)+": "+d.Reason(), d.Remedy()
		if what.setMessage != nil && len(what.missing.Resource.Name) <= explainedNameMax {
			what.setMessage(refusal.Remedy.Append(d.Reason()))
		}
	}
	socket.Refuse(r.c.w, refusal)
}

// explainedNameMax keeps an explanation within the length that the protocol allows for a string.
const explainedNameMax = 1024

// denial returns why the client lacks a permission, or nil.
func (r *request) denial(missing auth.Need) *auth.Denial {
	if missing.Op == "" || r.c.f.cfg.Gate == nil {
		return nil
	}
	rules, who := r.c.f.cfg.Gate.Snapshot(), r.c.session.Who
	d := rules.Denial(who, missing)
	if r.key != kmsg.FindCoordinator || d == nil || d.Why != auth.NothingSaid {
		return d
	}
	// The client is about to join the group or to begin a transaction. That permission includes describe.
	if missing.Op = auth.Read; missing.Resource.Type == auth.Transaction {
		missing.Op = auth.Write
	}
	return cmp.Or(rules.Denial(who, missing), d)
}

// misunderstood has the node remember a request that cannot be read, or that came too early.
func (c *Conn) misunderstood(err *core.Error) {
	socket.Refuse(c.w, events.Refusal{User: c.session.Who.User, Asked: err.Op, Text: err.Detail})
	if err.Kind == core.Denied {
		socket.AuditLogin(c.w, c.session.Who.User, err)
	}
}

// loginRefused has the node remember why a client was not let in.
func (c *Conn) loginRefused(err error) {
	user, why := c.session.Tried()
	if why != nil {
		err = why
	}
	socket.RefuseLogin(c.w, user, err)
}
