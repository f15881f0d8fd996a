package auth

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front/events"
)

// Denial is the error for a permission that a principal lacks. It wraps a core.Error of kind Denied. Creating one is
// cheap: the explanation is computed only when it is requested.
type Denial struct {
	Who  Principal
	Need Need
	Decision

	rules    *Snapshot
	recorded bool // by RecordDenial

	// Set instead of Need and rules if an HTTP request requires a tag.
	tag       string
	otherTags []string

	routingKey *string // set instead of rules if a token may use a topic exchange, but not with this key
}

// MissingRoutingKey returns the denial of a routing key on a topic exchange, or nil if p has no token.
func MissingRoutingKey(p Principal, n Need, key string) error {
	if p.Token == nil {
		return nil
	}
	return &Denial{Who: p, Need: n, Decision: Decision{Why: NothingSaid}, routingKey: new(strings.Clone(key))}
}

// Denial returns why p may not do something, or nil if it may.
func (s *Snapshot) Denial(p Principal, n Need) *Denial {
	d := s.Decide(p, n)
	if d.Allowed {
		return nil
	}
	p.Addr = p.Addr.Unmap()
	n.Resource.Name = strings.Clone(n.Resource.Name) // it may be part of a request's buffer
	return &Denial{Who: p, Need: n, Decision: d, rules: s}
}

// VHostAccess returns the need whose denial explains why [Snapshot.Enter] has refused a virtual host.
func VHostAccess(vhost string) Need { return Need{Resource{Tenant, vhost, vhost}, Describe} }

// DenialIn returns the Denial that err wraps, or nil.
func DenialIn(err error) (d *Denial) {
	errors.As(err, &d)
	return d
}

func (d *Denial) Error() string { return d.Unwrap().Error() }

// Unwrap returns the denial as a core.Error.
func (d *Denial) Unwrap() error {
	r := d.Need.Resource
	if d.tag != "" {
		return failure("authorize user", d.Who.User, core.Denied, "requires "+tagsAtLeast[d.tag])
	}
	return failure(string(d.Need.Op)+" "+string(r.Type), r.Name, core.Denied, string(d.Why))
}

// Message returns the reason, followed by the command that allows the operation if there is one.
func (d *Denial) Message() string { return d.Remedy().Append(d.Reason()) }

// Reason states the user, the operation and the resource, and the cause unless it is only that no rule allows it.
func (d *Denial) Reason() string {
	who := "an anonymous client"
	if d.Who.User != "" {
		who = fmt.Sprintf("user %q", d.Who.User)
	}
	if d.tag != "" && d.Who.Token != nil {
		return fmt.Sprintf("%s requires %s: the token lacks the scope %stag:%s", who, tagsAtLeast[d.tag], d.Who.Token.Prefix, d.tag)
	}
	if d.Who.Identity != nil {
		who = d.Who.Identity.Backend + " " + who
	}
	if d.tag != "" {
		return who + " requires " + tagsAtLeast[d.tag]
	}
	text := who + " may not " + d.Need.String()
	if d.routingKey != nil {
		text += fmt.Sprintf(" with routing key %q", *d.routingKey)
	}
	switch {
	case d.Why != NothingSaid:
		return text + ": " + string(d.Why)
	case d.Need.Op == Admin:
		return text + ": authenticate as an administrator"
	case d.Who.Token != nil && d.Need.Resource.Tenant != "":
		return fmt.Sprintf("%s: the token lacks the scope %s%s%s", text, d.Who.Token.Prefix, d.scope(), d.Need.caveat())
	}
	return text + d.Need.caveat()
}

// caveat returns a remark if the permission that satisfies n allows more than the client has requested.
func (n Need) caveat() string {
	switch r := n.Resource; {
	case r.Type == Exchange && r.Name == "amq.default" && n.Op == Write:
		return " (this permission allows publishing to every queue in the virtual host)"
	case r.isGeneratedQueue():
		return " (the name is generated, so the permission must cover every generated name)"
	}
	return ""
}

// String returns a verb and its object, such as `read group "billing"`.
func (n Need) String() string {
	r := n.Resource
	verb := cmp.Or(verbs[n.Op], n.Op.ACLName())
	switch {
	case r.Type == Tenant:
		return fmt.Sprintf("access virtual host %q", r.Name)
	case r.Tenant != "":
		return fmt.Sprintf("%s %s %q in virtual host %q", cmp.Or(verbs[Op(permissionName(n.Op))], permissionName(n.Op)),
			r.Type, r.Name, r.Tenant)
	case r.Type == Cluster:
		return verb + " the cluster"
	case r.Type == Transaction:
		return fmt.Sprintf("%s transactional ID %q", verb, r.Name)
	}
	return fmt.Sprintf("%s %s %q", verb, r.Type.ACLName(), r.Name)
}

// verbs has the operations whose names do not fit into a sentence.
var verbs = map[Op]string{Write: "write to", DescribeConfigs: "describe the configuration of",
	AlterConfigs: "alter the configuration of", IdempotentWrite: "write idempotently to",
	ClusterAction: "act as a broker of", Admin: "change the users and rules of"}

// permissionName returns the virtual host permission that covers an operation.
func permissionName(op Op) string {
	if op == Read || op == Write {
		return string(op)
	}
	return "configure"
}

// scope returns the OAuth scope, without its prefix, that grants the missing permission in a virtual host.
func (d *Denial) scope() string {
	escape := func(name string) string { return strings.ReplaceAll(url.PathEscape(name), "*", "%2A") }
	r := d.Need.Resource
	if r.Type == Tenant {
		return "read:" + escape(r.Tenant) + "/NAME or another one for this virtual host"
	}
	name := escape(r.Name)
	switch {
	case d.routingKey != nil:
		name += "/" + escape(*d.routingKey)
	case r.isGeneratedQueue():
		name = generatedQueuePrefix + "*"
	}
	return permissionName(d.Need.Op) + ":" + escape(r.Tenant) + "/" + name
}

// Refusal returns the denial as a refusal of a request.
func (d *Denial) Refusal(request string) events.Refusal {
	return events.Refusal{User: d.Who.User, Asked: request, Text: d.Reason(), Remedy: d.Remedy()}
}

// Remedy returns how to allow the denied operation. Its command is empty if no command can do that.
func (d *Denial) Remedy() *events.Remedy {
	r := d.Need.Resource
	remedy := &events.Remedy{}
	switch {
	case d.Why != NothingSaid && d.Why != DeniedBy, d.Need.Op == Admin, d.Who.Identity != nil:
	case (d.tag != "" || r.Tenant != "") && (d.Who.Token != nil || d.Why == DeniedBy):
	case d.tag != "":
		tags := append(slices.Clone(d.otherTags), d.tag)
		remedy.Command = command("user set-tags").operands(d.Who.User, tags...).String()
	case r.Tenant != "":
		remedy.Command = d.grantCommand().String()
	default:
		return d.aclRemedy()
	}
	return remedy
}

// generatedQueuePrefix starts the names that the broker generates for AMQP queues, which differ each time.
const generatedQueuePrefix = "amq.gen-"

func (r Resource) isGeneratedQueue() bool {
	return r.Type == Queue && r.Tenant != "" && strings.HasPrefix(r.Name, generatedQueuePrefix)
}

func (d *Denial) grantCommand() commandLine {
	r := d.Need.Resource
	c := command("user grant", "--vhost", r.Tenant, "--add")
	if r.Type != Tenant {
		pattern := "^" + regexp.QuoteMeta(r.Name) + "$"
		if r.isGeneratedQueue() {
			pattern = "^" + regexp.QuoteMeta(generatedQueuePrefix)
		}
		c = append(c, "--"+permissionName(d.Need.Op), pattern)
	}
	return c.operands(d.Who.User)
}

// aclRemedy deletes the rules that deny the operation, and adds one that allows it if that is still required.
func (d *Denial) aclRemedy() *events.Remedy {
	denying, allowed := d.DenyRules()
	var commands []string
	for i := range denying {
		commands = append(commands, deleteCommand(&denying[i]).String())
	}
	remedy := &events.Remedy{}
	if !allowed {
		grant, ok := d.grant()
		if !ok {
			return remedy
		}
		commands = append(commands, allowCommand(&grant).String())
		if len(denying) == 0 {
			*remedy = events.Remedy{User: grant.User, ResourceType: grant.ResourceType, Name: grant.Name,
				Operation: grant.Operation}
		}
	}
	if slices.Contains(commands, "") {
		return &events.Remedy{}
	}
	remedy.Command = strings.Join(commands, " && ")
	return remedy
}

// DenyRules returns the ACLs that deny the operation, and reports whether it would be allowed without them.
func (d *Denial) DenyRules() (denying []ACL, allowed bool) {
	if d.Why != DeniedBy || d.Who.Identity != nil {
		return nil, false
	}
	isDenying := func(r *compiled) bool {
		if r.Effect != Deny || !r.fits(&d.Who, &d.Need) {
			return false
		}
		a, ok := ACLOf(r.Rule)
		if ok && !slices.ContainsFunc(denying, func(b ACL) bool { return b.ID == a.ID }) {
			denying = append(denying, a)
		}
		return true
	}
	without := *d.rules
	without.by = map[string][]*compiled{d.Who.User: slices.DeleteFunc(slices.Clone(d.rules.by[d.Who.User]), isDenying)}
	without.everyone = slices.DeleteFunc(slices.Clone(d.rules.everyone), isDenying)
	return denying, without.Decide(d.Who, d.Need).Allowed
}

// grant returns the ACL that allows exactly the denied operation. There is none if the name of the user or of the
// resource has a special meaning in an ACL.
func (d *Denial) grant() (ACL, bool) {
	r, user := d.Need.Resource, d.Who.User
	rule := Rule{Effect: Allow, Principals: []string{user}, Types: []Type{r.Type}, Pattern: Pattern{Literal, r.Name},
		Ops: []Op{d.Need.Op}}
	if r.Type == Cluster {
		rule.Pattern = Pattern{Kind: Any}
	} else if r.Name == "" || r.Name == Wildcard {
		return ACL{}, false
	}
	if user == Wildcard || user == AnonymousUser {
		return ACL{}, false
	}
	return ACLOf(rule)
}

// DecidingACL returns the ACL that a decision is based on, if it is based on one.
func (s *Snapshot) DecidingACL(p Principal, d Decision) (ACL, bool) {
	for _, r := range slices.Concat(s.rulesFor(&p)[0], s.everyone) {
		if r.of == d.Rule && strings.HasPrefix(r.of, rulePrefix+ACLPrefix) {
			return ACLOf(r.Rule)
		}
	}
	return ACL{}, false
}
