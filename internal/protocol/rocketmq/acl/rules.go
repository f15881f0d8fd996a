package acl

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/service/auth"
)

// What there may be for all.
const (
	all       = "*"
	allAction = "All"
	allow     = "Allow"
	deny      = "Deny"
)

// actions are the operations, in the order in which they are shown.
var actions = []struct {
	name string
	op   auth.Op
}{{"Pub", auth.Write}, {"Sub", auth.Read}, {"Create", auth.Create}, {"Update", auth.Alter},
	{"Delete", auth.Delete}, {"Get", auth.Describe}, {"List", auth.DescribeConfigs}}

// kinds are the types of resources.
var kinds = []struct {
	name string
	of   auth.Type
}{{"Topic", auth.Queue}, {"Group", auth.Group}, {"Cluster", auth.Cluster}}

func subjectOf(user string) string {
	if user == "" {
		return "Anonymous client"
	}
	return "User:" + user
}

func resourceOf(r auth.Resource) string {
	for _, k := range kinds {
		if k.of == r.Type {
			return k.name + ":" + r.Name
		}
	}
	return string(r.Type) + ":" + r.Name
}

// about gives what a rule is about: "*", or a type and a name, a prefix with a star, or a star.
func about(key string) (types []auth.Type, p auth.Pattern, ok bool) {
	if key == all {
		return nil, auth.Pattern{Kind: auth.Any, Text: all}, true
	}
	kind, name, _ := strings.Cut(key, ":")
	for _, k := range kinds {
		if !strings.EqualFold(k.name, kind) {
			continue
		}
		switch p = auth.ParsePattern(name); {
		case name == "":
			return nil, auth.Pattern{}, false
		case k.of == auth.Cluster: // there is one
			p = auth.Pattern{Kind: auth.Any}
		}
		return []auth.Type{k.of}, p, true
	}
	return nil, p, false
}

// key gives the resource of a rule; "" where it cannot be said.
func key(r *auth.Rule) string {
	if len(r.Types) == 0 && r.Pattern.Kind == auth.Any {
		return all
	}
	for _, k := range kinds {
		if len(r.Types) != 1 || r.Types[0] != k.of {
			continue
		}
		switch r.Pattern.Kind {
		case auth.Any:
			return k.name + ":" + all
		case auth.Prefix:
			return k.name + ":" + r.Pattern.Text + all
		case auth.Literal:
			return k.name + ":" + r.Pattern.Text
		}
	}
	return ""
}

// rules gives the rules that an entry is: one for each action and each network.
func (e *entry) rules(user string) (rs []auth.Rule, err error) {
	r := auth.Rule{Principals: []string{user}}
	var ok bool
	if r.Types, r.Pattern, ok = about(e.Resource); !ok {
		return nil, no("The resource is null.")
	}
	switch {
	case strings.EqualFold(e.Decision, allow):
		r.Effect = auth.Allow
	case strings.EqualFold(e.Decision, deny):
		r.Effect = auth.Deny
	default:
		return nil, no("The decision is null or illegal.")
	}
	ops, every, err := e.ops()
	if err != nil {
		return nil, err
	}
	hosts := [][]netip.Prefix{nil}
	if len(e.From) > 0 {
		hosts = nil
	}
	for _, at := range e.From {
		h, err := auth.ParseHost(at)
		if err != nil {
			return nil, no("The source ip is invalid.")
		}
		hosts = append(hosts, []netip.Prefix{h})
	}
	for _, r.Hosts = range hosts {
		if every {
			rs = append(rs, r)
			continue
		}
		for _, op := range ops {
			r.Ops = []auth.Op{op}
			rs = append(rs, r)
		}
	}
	return rs, nil
}

// ops gives the operations of an entry's actions.
func (e *entry) ops() (ops []auth.Op, every bool, err error) {
	for _, name := range e.Actions {
		if strings.EqualFold(name, allAction) {
			return nil, true, nil
		}
		if strings.EqualFold(name, "Any") {
			return nil, false, no("The actions can not be Any.")
		}
		for _, a := range actions {
			if strings.EqualFold(a.name, name) {
				ops = append(ops, a.op)
			}
		}
	}
	if len(ops) == 0 {
		return nil, false, no("The actions is empty.")
	}
	return ops, false, nil
}

// entriesOf gives what is said of one user alone, whoever's tool said it: an entry for each
// resource, decision and set of networks.
func entriesOf(known *auth.Snapshot, user string) (es []entry) {
	type from struct {
		resource, at string
		effect       auth.Effect
	}
	ops := map[from][]string{}
	var order []from
	rules := rulesOf(known, user)
	slices.SortStableFunc(rules, func(a, b auth.Named) int { // the largest network first
		return slices.CompareFunc(a.Hosts, b.Hosts, func(x, y netip.Prefix) int {
			return cmp.Or(cmp.Compare(x.Bits(), y.Bits()), x.Addr().Compare(y.Addr()))
		})
	})
	for _, r := range rules {
		f := from{resource: key(&r.Rule), effect: r.Effect}
		if len(r.Hosts) == 1 {
			f.at = auth.FormatHost(r.Hosts[0])
		}
		names := namesOf(&r.Rule)
		if f.resource == "" || len(names) == 0 {
			continue
		}
		if ops[f] == nil {
			order = append(order, f)
		}
		ops[f] = append(ops[f], names...)
	}
	for _, f := range order {
		e := entry{Resource: f.resource, Actions: sorted(ops[f]), Decision: allow}
		if f.effect == auth.Deny {
			e.Decision = deny
		}
		same := slices.IndexFunc(es, func(o entry) bool {
			return f.at != "" && len(o.From) > 0 && o.Resource == e.Resource && o.Decision == e.Decision &&
				slices.Equal(o.Actions, e.Actions)
		})
		switch {
		case same >= 0:
			es[same].From = append(es[same].From, f.at)
			continue
		case f.at != "":
			e.From = []string{f.at}
		}
		es = append(es, e)
	}
	slices.SortStableFunc(es, func(a, b entry) int {
		return cmp.Or(strings.Compare(a.Resource, b.Resource), strings.Compare(a.Decision, b.Decision))
	})
	return es
}

// rulesOf gives the rules that name one user and nobody else.
func rulesOf(known *auth.Snapshot, user string) []auth.Named {
	return slices.DeleteFunc(known.Rules(auth.ACLPrefix), func(r auth.Named) bool {
		return r.Everyone || len(r.Principals) != 1 || r.Principals[0] != user || len(r.Hosts) > 1
	})
}

// removing gives the changes that take away what is said of a user and a resource; nil:
// of every one.
func removing(known *auth.Snapshot, user string, resource *string) (cs []core.Change) {
	for _, r := range rulesOf(known, user) {
		if resource == nil || key(&r.Rule) == named(*resource) {
			cs = append(cs, auth.RemoveRules(r.ID))
		}
	}
	return cs
}

// named gives the key of a resource as key does.
func named(resource string) string {
	types, p, _ := about(resource)
	return key(&auth.Rule{Types: types, Pattern: p})
}

// namesOf gives the actions that a rule is about.
func namesOf(r *auth.Rule) (names []string) {
	if len(r.Ops) == 0 {
		return []string{allAction}
	}
	for _, a := range actions {
		if slices.Contains(r.Ops, a.op) {
			names = append(names, a.name)
		}
	}
	return names
}

// sorted puts actions in order, each once.
func sorted(names []string) (in []string) {
	if slices.Contains(names, allAction) {
		in = append(in, allAction)
	}
	for _, a := range actions {
		if slices.Contains(names, a.name) {
			in = append(in, a.name)
		}
	}
	return in
}
