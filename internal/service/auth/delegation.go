package auth

import (
	"context"
	"errors"
	"strings"
	"sync"

	"trine/internal/core"
)

// The reasons of a Decider's decisions.
const (
	ByBackend       Reason = "allowed by the authorization backend"
	DeniedByBackend Reason = "denied by the authorization backend"
	Undecided       Reason = "the authorization backend has not answered"
)

// clientBytesMax limits each of the two generations of decisions that a connection remembers.
const clientBytesMax = 1 << 20

// delegation is an Authorizer that passes each access to a Decider.
//
// A client remembers the decisions that it has used. If one of them has expired, it stays in force until a refresh in
// the background replaces it, but at most for reuseMax. The Decider thus never delays what a client does regularly.
// Any other access needs an unexpired decision. Until there is one, checks return a [Pending].
type delegation struct {
	cache    *DecisionCache
	tags     string
	clientID string
	request  context.Context    // if not nil, checks wait for the decision until it ends
	giveUp   context.CancelFunc // ends request
	used     *usedAnswers       // nil for the identity of a login, which clients share
}

// usedAnswers are the decisions that one client remembers.
type usedAnswers struct {
	sync.Mutex
	generations[*usedAnswer]
}

// usedAnswer is a client's view of one question.
type usedAnswer struct {
	current *answer // the last decision, or nil
	next    *answer // the call that will replace it, or nil
}

// Delegate returns the Authorizer for a user who has these tags.
func (c *DecisionCache) Delegate(tags []string) Authorizer {
	return &delegation{cache: c, tags: strings.Join(tags, " ")}
}

// ForClient returns the principal of one connection or HTTP request, which remembers the decisions that it has used.
// clientID is that of an MQTT client, or empty. The result is p unless p is Delegated.
func (p Principal) ForClient(clientID string) Principal {
	return p.withDelegation(func(d *delegation) {
		d.clientID, d.request, d.used = clientID, nil, &usedAnswers{}
		d.used.limit = clientBytesMax
	})
}

// Blocking returns a principal whose checks wait for a decision until ctx ends, instead of returning a [Pending]. After
// one failure, they return at once. Do not use it on an event loop or with a connection's lock held.
func (p Principal) Blocking(ctx context.Context) Principal {
	return p.withDelegation(func(d *delegation) { d.request, d.giveUp = context.WithCancel(ctx) })
}

func (p Principal) withDelegation(change func(*delegation)) Principal {
	if p.Delegated() {
		id, d := *p.Identity, *p.Identity.Authorizer.(*delegation)
		change(&d)
		id.Authorizer, p.Identity = &d, &id
	}
	return p
}

// clone returns a copy that does not refer to a request's buffer.
func (q Question) clone() Question {
	q.VHost, q.Name, q.RoutingKey = strings.Clone(q.VHost), strings.Clone(q.Name), strings.Clone(q.RoutingKey)
	return q
}

// lookup returns the decision that is in force, or else the call that will make one.
func (d *delegation) lookup(q Question) *answer {
	if d.used == nil {
		return d.cache.lookup(q, false)
	}
	d.used.Lock()
	defer d.used.Unlock()
	u := d.used.get(q)
	if u == nil {
		u = &usedAnswer{}
		d.used.put(q.clone(), u)
	}
	if u.next != nil && u.next.decided() {
		u.current, u.next = u.next, nil
	}
	if u.current != nil && d.cache.age(u.current)-d.cache.stale >= reuseMax {
		u.current = nil
	}
	if u.current == nil {
		if u.next == nil || u.next.failed() {
			u.next = d.cache.lookup(q, false)
		}
		return u.next
	}
	if c := d.cache; c.age(u.current) >= c.stale && (u.next == nil || u.next.failed() && c.age(u.next) >= refreshDelay) {
		if u.next = d.cache.lookup(q, true); u.next != nil && u.next.decided() {
			u.current, u.next = u.next, nil
		}
	}
	return u.current
}

// decide returns the Decider's decision. If there is none, the result is not allowed and has an error.
func (d *delegation) decide(p *Principal, q Question) Decision {
	q.User, q.Tags, q.ClientID = p.User, d.tags, d.clientID
	a := d.lookup(q)
	if !a.decided() {
		pending := &Pending{a}
		if d.request == nil {
			return Decision{Why: Undecided, err: pending}
		}
		if err := pending.Wait(d.request); err != nil {
			d.giveUp()
			return Decision{Why: Undecided, err: err}
		}
	}
	if a.allowed {
		return Decision{Allowed: true, Why: ByBackend}
	}
	return Decision{Why: DeniedByBackend}
}

// Decide implements Authorizer. It translates a need into RabbitMQ's permissions.
func (d *delegation) Decide(p Principal, n Need) Decision {
	r := n.Resource
	ask := func(op Op) Decision {
		return d.decide(&p, Question{VHost: r.Tenant, Resource: string(r.Type), Name: r.Name, Permission: permissionName(op)})
	}
	switch {
	case r.Type == Tenant && n.Op == Describe:
		ip := "unknown"
		if p.Addr.IsValid() {
			ip = p.Addr.String()
		}
		return d.decide(&p, Question{VHost: r.Tenant, IP: ip})
	case r.Type != Queue && r.Type != Exchange:
	case n.Op == Create, n.Op == Alter, n.Op == Delete, n.Op == Write, n.Op == Read:
		return ask(n.Op)
	case n.Op == Describe:
		for _, op := range []Op{Create, Write, Read} {
			if decision := ask(op); decision.Why != DeniedByBackend {
				return decision
			}
		}
	}
	return Decision{Why: DeniedByBackend}
}

// delegatedKeys are the routing keys that a Decider allows for one permission on a topic exchange.
type delegatedKeys struct {
	by   *delegation
	who  Principal
	need Need
}

func (k *delegatedKeys) check(key string) error {
	r := k.need.Resource
	d := k.by.decide(&k.who, Question{VHost: r.Tenant, Resource: "topic", Name: r.Name,
		Permission: permissionName(k.need.Op), RoutingKey: key})
	if d.Allowed || d.err != nil {
		return d.err
	}
	return &Denial{Who: k.who, Need: k.need, Decision: d, routingKey: new(strings.Clone(key))}
}

func (k *delegatedKeys) Match(key []byte) bool       { return k.check(string(key)) == nil }
func (k *delegatedKeys) MatchString(key string) bool { return k.check(key) == nil }

// Topic implements Authorizer.
func (d *delegation) Topic(p Principal, tenant, exchange string) *Topic {
	r := Resource{Exchange, tenant, exchange}
	return &Topic{User: p.User, Tenant: tenant, Exchange: exchange,
		write: &delegatedKeys{d, p, Need{r, Write}}, read: &delegatedKeys{d, p, Need{r, Read}}}
}

// CheckDelegated asks the Decider of a delegated principal about a routing key, for Write or Read. Unlike MayWrite
// and MayRead, it distinguishes a [Denial] from a [Pending] decision.
func (t *Topic) CheckDelegated(op Op, key string) error {
	if op == Write {
		return t.write.(*delegatedKeys).check(key)
	}
	return t.read.(*delegatedKeys).check(key)
}

// Pending is the error of a check whose decision has been requested. It wraps a core.Error of kind Unavailable, so a
// caller that does not know it refuses the operation. Others wait for it, and then repeat the check.
type Pending struct{ answer *answer }

var errPending = &core.Error{Op: "authorize", Kind: core.Unavailable, Detail: string(Undecided)}

func (p *Pending) Error() string { return errPending.Error() }

// Unwrap returns the state as a core.Error.
func (p *Pending) Unwrap() error { return errPending }

// PendingIn returns the Pending that err wraps, or nil.
func PendingIn(err error) *Pending {
	p, _ := errors.AsType[*Pending](err)
	return p
}

// Wait returns nil once there is a decision, or else an error that wraps ErrUndecided. Do not call it on an event loop
// or with a connection's lock held.
func (p *Pending) Wait(ctx context.Context) error {
	select {
	case <-p.answer.done:
		return p.answer.err
	case <-ctx.Done():
		return &core.Error{Op: "authorize", Kind: core.Unavailable, Err: errors.Join(ErrUndecided, ctx.Err())}
	}
}

// Delegated reports whether a Decider decides what p may do in virtual hosts. Such decisions change without a new
// [Gate.Revision], so do not cache them.
func (p Principal) Delegated() bool { return p.Identity != nil && p.Identity.Authorizer != nil }
