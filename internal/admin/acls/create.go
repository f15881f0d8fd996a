package acls

import (
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/events"
	"trine/internal/service/auth"
	"trine/internal/service/operation"
)

// rulesMax bounds the rules that one request creates, and the permissions that one request checks.
const rulesMax = 1000

// Created is the response to a request that creates rules.
type Created struct {
	Items    []auth.ACL `json:"items"`   // all requested rules
	Created  int        `json:"created"` // how many of them are new
	Warnings []string   `json:"warnings,omitempty"`
}

// RefuseDirectoryUsers returns an error if new rules would name a directory user, to whom they would not apply. A
// directory can accept many names for one entry, so the user could avoid a deny rule by logging in with another one.
func RefuseDirectoryUsers(g *auth.Gate, s *Selector) error {
	for _, user := range s.Users {
		if g.UsesBackend(auth.LDAPBackend) && strings.HasPrefix(strings.TrimPrefix(user, "User:"), auth.LDAPBackend+":") {
			return invalid("access rules cannot name the directory user %q, who may have several login names; "+
				"add the rule to a group in auth_ldap.groups.NAME.rules", user)
		}
	}
	return nil
}

// PlanCreate stores a rule for each combination of user, resource, operation and host, all or none of them.
func PlanCreate(c front.Cluster, rules *auth.Snapshot, s *Selector) (*operation.Op[Created], error) {
	requested, err := s.expand()
	if err != nil {
		return nil, err
	}
	existing := map[string]bool{}
	for _, a := range rules.ACLs() {
		existing[a.ID] = true
	}
	op := &operation.Op[Created]{Result: Created{Warnings: s.warnings(rules)}}
	var added []auth.ACL
	for _, rule := range requested {
		a, _ := auth.ACLOf(rule)
		if slices.ContainsFunc(op.Result.Items, func(b auth.ACL) bool { return b.ID == a.ID }) {
			continue
		}
		if op.Result.Items = append(op.Result.Items, a); !existing[a.ID] {
			added = append(added, a)
		}
	}
	op.Result.Created = len(added)
	for _, warning := range op.Result.Warnings {
		op.Warn("%s", warning)
	}
	return op, addStep(&op.Steps, c, operation.Create, added)
}

// addStep adds one transaction that creates or deletes rules.
func addStep(steps *operation.Steps, c front.Cluster, action operation.Action, rules []auth.ACL) error {
	var stored []core.Change
	var changes []operation.Change
	for i := range rules {
		a := &rules[i]
		change := operation.Change{Action: action, Kind: "access rule", Name: a.ID}
		verb := "Delete"
		if action == operation.Create {
			put, err := auth.PutACL(a.Rule)
			if err != nil {
				return invalid("%s", events.Why(err))
			}
			verb, stored = "Create", append(stored, put)
		} else {
			stored = append(stored, a.Remove()...)
		}
		if (action == operation.Create) == (a.Effect == auth.Allow) {
			change.Widens = []string{fmt.Sprintf("user %q: %s", a.User, permission(a))}
		}
		change.Text = fmt.Sprintf("%s the rule: %s user %q %s", verb, a.Effect, a.User, permission(a))
		changes = append(changes, change)
	}
	steps.Add(func(ctx context.Context) error { return front.AwaitUpdate(ctx, c, front.Applying(stored...)) }, changes...)
	return nil
}

// permission describes what a rule is about, as in `write on topic prefix "orders" from 10.0.0.0/8`.
func permission(a *auth.ACL) string {
	text := a.Operation + " on " + a.ResourceType
	switch {
	case a.Pattern == auth.Prefix:
		text += fmt.Sprintf(" prefix %q", a.Name)
	case a.Pattern != auth.Any:
		text += fmt.Sprintf(" %q", a.Name)
	case a.ResourceType != auth.Cluster.ACLName():
		text += " *"
	}
	if a.Host != auth.Wildcard {
		text += " from " + a.Host
	}
	return text
}

// expand returns the rules that s describes.
func (s *Selector) expand() (rules []auth.Rule, err error) {
	resources := s.resources()
	if err := s.validateNew(resources); err != nil {
		return nil, err
	}
	if s.Effect == auth.Deny && !s.hasOperations() {
		s.Operations = []string{auth.AllOperations}
	}
	ops, err := s.operations(resources)
	if err != nil {
		return nil, err
	}
	hosts, err := s.hosts()
	if err != nil {
		return nil, err
	}
	for _, r := range resources {
		for _, op := range ops[r.kind] {
			rule := auth.Rule{Effect: s.Effect, Types: []auth.Type{r.kind}, Pattern: r.pattern}
			if op != everyOp {
				rule.Ops = []auth.Op{op}
			}
			if len(rules)+len(s.Users)*len(hosts) > rulesMax {
				return nil, invalid("too many rules in one request (maximum %d)", rulesMax)
			}
			for _, user := range s.users() {
				rule.SetUser(user)
				for _, rule.Hosts = range hosts {
					rules = append(rules, rule)
				}
			}
		}
	}
	return rules, nil
}

func (s *Selector) validateNew(resources []resource) error {
	switch {
	case s.Effect == "":
		return invalid("an effect is required (allow or deny)")
	case len(s.Users) == 0:
		return invalid("a user is required")
	case len(resources) == 0:
		return errNoResource
	}
	for _, r := range resources {
		if r.pattern == (auth.Pattern{Kind: auth.Literal, Text: auth.Wildcard}) {
			return invalid(`the name "*" cannot be literal, because Kafka's tools treat it as a wildcard`)
		}
	}
	return s.validate()
}

var errNoResource = invalid("a resource is required (use --topic, --group, --transactional-id or --cluster)")

// hosts returns a value for Rule.Hosts for each selected host. The value for any host is nil.
func (s *Selector) hosts() (all [][]netip.Prefix, err error) {
	if len(s.Hosts) == 0 {
		return [][]netip.Prefix{nil}, nil
	}
	for _, text := range s.Hosts {
		if text == auth.Wildcard {
			all = append(all, nil)
			continue
		}
		host, err := auth.ParseHost(text)
		if err != nil {
			return nil, invalid("%v", err)
		}
		all = append(all, []netip.Prefix{host})
	}
	return all, nil
}

// warnings returns the reasons why new rules may not have the intended effect.
func (s *Selector) warnings(rules *auth.Snapshot) (all []string) {
	for _, user := range s.users() {
		_, exists := rules.Account(user)
		switch {
		case user == auth.Wildcard || user == auth.AnonymousUser:
			if exists {
				all = append(all, fmt.Sprintf("%q has a special meaning in a rule, and does not refer to the user with that name", user))
			}
		case !exists && strings.HasPrefix(user, auth.HTTPBackend+":"): // only the backend knows its users
		case !exists:
			all = append(all, fmt.Sprintf("user %q does not exist; the rules apply to a certificate or token with "+
				"that name, and to the user once it is created", user))
		case rules.Administers(user):
			all = append(all, fmt.Sprintf("user %q is an administrator, so access rules do not restrict it", user))
		}
	}
	for _, r := range s.resources() {
		if why := s.nameWarning(r); why != "" {
			all = append(all, why)
		}
	}
	if s.Effect == auth.Allow && s.Consumer && len(s.Groups) == 0 {
		all = append(all, "no group is specified; most consumers also need access to their consumer group")
	}
	return all
}

// notInTopicName matches a character that neither Kafka nor RocketMQ allows in the name of a topic.
var notInTopicName = regexp.MustCompile(`[^\w.%|$-]`)

// nameWarning returns a warning if a name looks like a list or an unsupported pattern, or cannot match any topic.
func (s *Selector) nameWarning(r resource) string {
	name := r.pattern.Text
	if r.pattern.Kind == auth.Any {
		return ""
	}
	effect := fmt.Sprintf("the %s name %q is matched literally", r.kind.ACLName(), name)
	illegal := notInTopicName.FindString(name)
	if r.kind == auth.Queue && illegal != "" {
		effect = fmt.Sprintf("the rule for topic %q has no effect, because a topic name cannot contain %q", name, illegal)
	}
	switch {
	case !s.Literal && strings.Contains(name, ","):
		return effect + "; specify each name separately"
	case !s.Literal && strings.ContainsAny(name, "*?^["):
		return effect + `; the only wildcard is a "*" at the end`
	case r.kind == auth.Queue && illegal != "":
		return effect
	}
	return ""
}
