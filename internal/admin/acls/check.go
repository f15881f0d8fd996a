package acls

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"
	"time"

	"trine/internal/service/auth"
	"trine/internal/service/auth/oauth"
)

// Checked is the response to a request that checks permissions.
type Checked struct {
	Allowed   bool       `json:"allowed"` // all of Decisions
	Decisions []Decision `json:"decisions"`
	Warnings  []string   `json:"warnings,omitempty"`
	Login     *Login     `json:"login,omitempty"` // set by CheckLogin
}

// Decision explains whether a user may perform one operation on one resource.
type Decision struct {
	Allowed bool       `json:"allowed"`
	Action  string     `json:"action"` // such as: read group "billing"
	Reason  string     `json:"reason"`
	Rules   []auth.ACL `json:"rules,omitempty"`   // the rule that allows it, or all that deny it
	Command string     `json:"command,omitempty"` // allows it
}

// Check returns the decisions that the protocols would make for one user. If acceptsTokens is true, it warns when a
// token with the user's name would get another result.
func Check(rules *auth.Snapshot, s *Selector, acceptsTokens bool) (*Checked, error) {
	if err := s.validate("effect", "id", "resource_type"); err != nil {
		return nil, err
	}
	needs, err := s.needs()
	if err != nil {
		return nil, err
	}
	if len(needs) > rulesMax {
		return nil, invalid("too many permissions in one request (maximum %d)", rulesMax)
	}
	who, warnings, err := s.principal(rules)
	if err != nil {
		return nil, err
	}
	result := &Checked{Allowed: true, Warnings: warnings}
	for _, need := range needs {
		d := decide(rules, who, need)
		result.Decisions, result.Allowed = append(result.Decisions, d), result.Allowed && d.Allowed
	}
	token := asToken(who)
	differs := func(n auth.Need) bool {
		return n.Resource.Tenant == "" && rules.Decide(token, n).Allowed != rules.Decide(who, n).Allowed
	}
	if acceptsTokens && who.User != "" && slices.ContainsFunc(needs, differs) {
		result.Warnings = append(result.Warnings, fmt.Sprintf("the result is different for a token with the name %q; "+
			"check that with --oauth", who.User))
	}
	return result, nil
}

// asToken returns the principal of a token without scopes that has the name and the address of p.
func asToken(p auth.Principal) auth.Principal {
	return auth.Principal{User: p.User, Addr: p.Addr, Token: &oauth.Token{Name: p.User, Expires: time.UnixMilli(math.MaxInt64)}}
}

func decide(rules *auth.Snapshot, who auth.Principal, need auth.Need) Decision {
	decision := rules.Decide(who, need)
	d := Decision{Allowed: decision.Allowed, Action: need.String(), Reason: string(decision.Why)}
	if denial := rules.Denial(who, need); denial != nil {
		d.Rules, _ = denial.DenyRules()
		d.Command = denial.Remedy().Command
	} else if rule, ok := rules.DecidingACL(who, decision); ok {
		d.Rules = []auth.ACL{rule}
	}
	if who.Identity != nil {
		if decision.Why == auth.NothingSaid && who.Delegated() {
			d.Reason = fmt.Sprintf("no access rule for %q allows this operation", who.QualifiedName())
		} else if decision.Why == auth.NothingSaid {
			d.Reason = "none of the user's groups allows this operation"
		}
	} else if vhost := need.Resource.Tenant; vhost != "" && (decision.Why == auth.ByRule || decision.Why == auth.NothingSaid) {
		d.Reason = "the user has no permissions in this virtual host"
		for _, g := range rules.Grants() {
			if g.User == who.User && g.Tenant == vhost {
				pattern := map[auth.Op]string{auth.Create: g.Configure, auth.Write: g.Write, auth.Read: g.Read}[need.Op]
				d.Reason = fmt.Sprintf("the user's permission for this operation is '%s'", cmp.Or(pattern, "^$"))
			}
		}
	}
	return d
}

// principal returns the client whose permissions are checked, and what the operator should know about the result.
func (s *Selector) principal(rules *auth.Snapshot) (who auth.Principal, warnings []string, err error) {
	users := s.users()
	if len(users) != 1 || users[0] == auth.Wildcard || len(s.Hosts) > 1 {
		return who, nil, invalid("specify exactly one user, and at most one host")
	}
	switch {
	case s.OAuth && len(s.Queues)+len(s.Exchanges) > 0:
		return who, nil, invalid("a token's access to queues and exchanges depends on its scopes, which cannot be checked by name")
	case s.OAuth:
		who = asToken(auth.Principal{User: users[0]})
	case users[0] != auth.AnonymousUser:
		who.User = users[0]
		_, exists := rules.Account(who.User)
		backend, name, qualified := strings.Cut(who.User, ":")
		switch inVHost := len(s.Queues)+len(s.Exchanges) > 0; {
		case exists:
		case qualified && (backend == auth.LDAPBackend || backend == auth.HTTPBackend && inVHost):
			return who, nil, invalid("these permissions of %q come from the %s backend; check the user %q with --login", who.User, backend, name)
		case qualified && backend == auth.HTTPBackend:
			who.Shown = true
		case !inVHost:
			who.Shown = true
			warnings = append(warnings, fmt.Sprintf("user %q does not exist; the result applies to a certificate or "+
				"token with that name", who.User))
		}
	}
	if len(s.Hosts) == 1 {
		if who.Addr, err = netip.ParseAddr(s.Hosts[0]); err != nil {
			return who, nil, invalid("invalid host %q (use the IP address of the client)", s.Hosts[0])
		}
		return who, warnings, nil
	}
	limited := func(a auth.ACL) bool { return a.Host != auth.Wildcard && (a.User == users[0] || a.Rule.Everyone) }
	if who.User == "" || rules.Decide(who, auth.Need{}).Why == auth.NotNear || slices.ContainsFunc(rules.ACLs(), limited) {
		warnings = append(warnings, "the result may depend on the address of the client; specify it with --host")
	}
	return who, warnings, nil
}

// needs returns the selected permissions. Names are always literal.
func (s *Selector) needs() (needs []auth.Need, err error) {
	s.Literal = true
	resources := s.resources()
	if len(s.Queues)+len(s.Exchanges) > 0 {
		if len(resources) > 0 {
			return nil, invalid("check queues and exchanges separately from other resources")
		}
		return s.vhostNeeds()
	}
	if s.VHost != "" {
		return nil, invalid("a virtual host applies only to queues and exchanges")
	}
	if len(resources) == 0 {
		return nil, invalid("a resource is required (use --topic, --group, --transactional-id, --cluster, --queue or --exchange)")
	}
	ops, err := s.operations(resources)
	if err != nil {
		return nil, err
	}
	for _, r := range resources {
		selected := ops[r.kind]
		if slices.Contains(selected, everyOp) {
			selected = supported[r.kind]
		}
		for _, op := range selected {
			needs = append(needs, auth.Need{Resource: auth.Resource{Type: r.kind, Name: r.pattern.Text}, Op: op})
		}
	}
	return needs, nil
}

// vhostOperations maps RabbitMQ's permissions to the operations that AMQP checks.
var vhostOperations = map[string][]auth.Op{"configure": {auth.Create}, "write": {auth.Write}, "read": {auth.Read},
	auth.AllOperations: {auth.Create, auth.Write, auth.Read}}

// vhostNeeds returns the selected permissions on queues and exchanges. Without an explicit operation, it selects
// publishing to an exchange and consuming from a queue.
func (s *Selector) vhostNeeds() (needs []auth.Need, err error) {
	if s.Producer && len(s.Exchanges) == 0 {
		return nil, invalid("AMQP producers publish to exchanges (use --exchange; the default exchange is amq.default)")
	}
	var explicit []auth.Op
	for _, name := range s.Operations {
		if vhostOperations[name] == nil {
			return nil, invalid("unknown operation %q for a queue or exchange (use configure, write, read or all)", name)
		}
		explicit = append(explicit, vhostOperations[name]...)
	}
	add := func(kind auth.Type, names []string, usual auth.Op) {
		ops := explicit
		if len(ops) == 0 {
			ops = []auth.Op{usual}
		}
		for _, name := range names {
			for _, op := range ops {
				needs = append(needs, auth.Need{Resource: auth.Resource{Type: kind, Tenant: cmp.Or(s.VHost, "/"), Name: name}, Op: op})
			}
		}
	}
	add(auth.Exchange, s.Exchanges, auth.Write)
	add(auth.Queue, s.Queues, auth.Read)
	return needs, nil
}
