package acls

import (
	"slices"
	"strings"

	"trine/internal/front"
	"trine/internal/service/auth"
	"trine/internal/service/operation"
)

// Rules is the response to a request that lists or deletes rules.
type Rules struct {
	Items []auth.ACL `json:"items"`
}

// ResourceTypes are the values of the filter resource_type.
var ResourceTypes = []string{auth.Queue.ACLName(), auth.Group.ACLName(), auth.Transaction.ACLName(),
	auth.Cluster.ACLName(), auth.Token.ACLName(), auth.User.ACLName(), auth.AnyResource}

// List returns the rules that match s. With inherited, it includes the rules for everyone, and the rules whose
// prefix or wildcard covers a selected name.
func List(rules *auth.Snapshot, s *Selector, inherited bool) (*Rules, error) {
	f, err := newFilter(s)
	if err != nil {
		return nil, err
	}
	f.inherited = inherited
	return &Rules{slices.DeleteFunc(rules.ACLs(), func(a auth.ACL) bool { return !f.matches(&a) })}, nil
}

// PlanDelete deletes the rules that match s, and returns them. It requires a user, a resource or an ID.
func PlanDelete(c front.Cluster, rules *auth.Snapshot, s *Selector) (*operation.Op[*Rules], error) {
	if err := s.RequireSubject(); err != nil {
		return nil, err
	}
	found, err := List(rules, s, false)
	if err != nil {
		return nil, err
	}
	op := &operation.Op[*Rules]{Result: found}
	return op, addStep(&op.Steps, c, operation.Delete, found.Items)
}

// RequireSubject returns an error if s is too broad to select rules for deletion.
func (s *Selector) RequireSubject() error {
	if len(s.Users)+len(s.resources())+len(s.ResourceTypes)+len(s.IDs) == 0 {
		return invalid("specify the user or the resource whose rules to delete")
	}
	return nil
}

// filter is a parsed Selector. A field that is empty matches all rules.
type filter struct {
	effect                   auth.Effect
	users, hosts, ids, types []string
	resources                []resource
	operations               map[string][]string // by resource type; nil: all
	inherited                bool
}

func newFilter(s *Selector) (*filter, error) {
	if err := s.validate("vhost", "queue", "exchange", "oauth"); err != nil {
		return nil, err
	}
	for _, name := range s.ResourceTypes {
		if !slices.Contains(ResourceTypes, name) {
			return nil, invalid("unknown resource type %q (use %s)", name, strings.Join(ResourceTypes, ", "))
		}
	}
	f := &filter{effect: s.Effect, users: s.users(), ids: s.IDs, types: s.ResourceTypes, resources: s.resources()}
	for _, text := range s.Hosts {
		if text != auth.Wildcard {
			host, err := auth.ParseHost(text)
			if err != nil {
				return nil, invalid("%v", err)
			}
			text = auth.FormatHost(host)
		}
		f.hosts = append(f.hosts, text)
	}
	if !s.hasOperations() {
		return f, nil
	}
	var explicit []auth.Op
	for _, name := range s.Operations {
		op, err := parseOperation(name)
		if err != nil {
			return nil, err
		}
		explicit = append(explicit, op)
	}
	f.operations = map[string][]string{}
	for _, name := range ResourceTypes {
		f.operations[name] = names(explicit)
	}
	for kind, implied := range map[auth.Type]bool{
		auth.Queue:       true,
		auth.Group:       s.Consumer || s.Producer && len(s.Groups) > 0,
		auth.Transaction: s.Producer || s.Consumer && len(s.TransactionalIDs) > 0,
	} {
		if implied {
			f.operations[kind.ACLName()] = append(names(explicit), names(s.usualOperations(kind))...)
		}
	}
	return f, nil
}

func (f *filter) matches(a *auth.ACL) bool {
	return (f.effect == "" || f.effect == a.Effect) &&
		(emptyOrContains(f.users, a.User) || f.inherited && a.Rule.Everyone) &&
		emptyOrContains(f.hosts, a.Host) && emptyOrContains(f.ids, a.ID) && emptyOrContains(f.types, a.ResourceType) &&
		(len(f.resources) == 0 || slices.ContainsFunc(f.resources, func(r resource) bool { return f.covers(a, r) })) &&
		(f.operations == nil || slices.Contains(f.operations[a.ResourceType], a.Operation) ||
			f.inherited && a.Operation == auth.AllOperations)
}

func emptyOrContains(values []string, v string) bool {
	return len(values) == 0 || slices.Contains(values, v)
}

// covers reports whether a rule is about a selected resource.
func (f *filter) covers(a *auth.ACL, r resource) bool {
	switch {
	case a.ResourceType != r.kind.ACLName():
		return f.inherited && a.ResourceType == auth.AnyResource
	case a.Pattern == auth.Any:
		return f.inherited || r.pattern.Kind == auth.Any
	case a.Pattern == auth.Prefix && f.inherited:
		return r.pattern.Kind != auth.Any && strings.HasPrefix(r.pattern.Text, a.Name)
	}
	return a.Rule.Pattern == r.pattern
}
