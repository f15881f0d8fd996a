package acls

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"trine/internal/front"
	"trine/internal/front/audit"
	"trine/internal/service/auth"
	"trine/internal/service/definitions"
	"trine/internal/service/operation"
)

// The sections of the definitions that Provider owns.
const (
	rulesSection  = "acls"
	blocksSection = "blocks"
)

// rulesPerStep keeps a transaction below the limit on its changes.
const rulesPerStep = 10_000

// Provider implements definitions.Provider for access rules and blocks.
type Provider struct {
	Gate    *auth.Gate
	Cluster front.Cluster
}

// ruleEntry is an access rule in the definitions. Its name has the syntax of trine acl.
type ruleEntry struct {
	Effect       auth.Effect `json:"effect" required:"true" enum:"allow,deny"`
	User         string      `json:"user" required:"true"`
	Operation    string      `json:"operation" required:"true"`
	ResourceType string      `json:"resource_type" required:"true"`
	Name         string      `json:"name,omitempty"`
	Literal      bool        `json:"literal,omitempty"`
	Host         string      `json:"host,omitempty"`
}

type blockEntry struct {
	Name string `json:"name" required:"true"`
}

// entryOf returns the same entry for rules with the same effect, whichever protocol has stored them.
func entryOf(a *auth.ACL) ruleEntry {
	e := ruleEntry{Effect: a.Effect, User: a.User, Operation: a.Operation, ResourceType: a.ResourceType, Name: a.Name}
	if a.Pattern == auth.Literal {
		e.Literal = strings.HasSuffix(a.Name, auth.Wildcard)
	} else if a.Pattern == auth.Prefix || a.ResourceType != auth.Cluster.ACLName() {
		e.Name += auth.Wildcard
	}
	if a.Host != auth.Wildcard {
		e.Host = a.Host
	}
	return e
}

func (e *ruleEntry) rule() (auth.Rule, error) {
	rule := auth.Rule{Effect: e.Effect, Pattern: auth.ParsePattern(e.Name)}
	rule.SetUser(strings.TrimPrefix(e.User, "User:"))
	types := []auth.Type{auth.Queue, auth.Group, auth.Transaction, auth.Cluster, auth.Token, auth.User}
	if i := slices.IndexFunc(types, func(t auth.Type) bool { return t.ACLName() == e.ResourceType }); i >= 0 {
		rule.Types = types[i : i+1]
	} else if e.ResourceType != auth.AnyResource {
		return rule, fmt.Errorf("unknown resource type %q (use %s)", e.ResourceType, strings.Join(ResourceTypes, ", "))
	}
	switch {
	case e.Name == "" && e.ResourceType != auth.Cluster.ACLName():
		return rule, errors.New(`a name is required; use "*" for all`)
	case e.Name == "":
		rule.Pattern = auth.Pattern{Kind: auth.Any}
	case e.Literal:
		rule.Pattern = auth.Pattern{Kind: auth.Literal, Text: e.Name}
	}
	op, err := parseOperation(e.Operation, auth.CreateTokens, auth.DescribeTokens)
	if op != everyOp {
		rule.Ops = []auth.Op{op}
	}
	if err == nil && e.Host != "" && e.Host != auth.Wildcard {
		rule.Hosts = make([]netip.Prefix, 1)
		rule.Hosts[0], err = auth.ParseHost(e.Host)
	}
	return rule, err
}

// Sections implements definitions.Provider.
func (Provider) Sections() []string { return []string{rulesSection, blocksSection} }

// Export implements definitions.Provider.
func (p Provider) Export(context.Context, definitions.Request) (map[string]any, error) {
	var rules []ruleEntry
	var blocks []blockEntry
	snapshot, sections, seen := p.Gate.Snapshot(), map[string]any{}, map[ruleEntry]bool{}
	for _, a := range snapshot.ACLs() {
		if e := entryOf(&a); !seen[e] {
			rules, seen[e] = append(rules, e), true
			sections[rulesSection] = rules
		}
	}
	for _, b := range snapshot.BlockedUsers() {
		blocks = append(blocks, blockEntry{b.Name})
		sections[blocksSection] = blocks
	}
	return sections, nil
}

// Plan implements definitions.Provider. It restricts access before it widens any.
func (p Provider) Plan(ctx context.Context, r definitions.Request) (steps operation.Steps, err error) {
	unblock, err := p.planBlocks(&steps, r)
	if err != nil {
		return steps, err
	}
	added, removed, err := p.compareRules(&steps, r)
	if err != nil {
		return steps, err
	}
	cluster := p.Gate.AuditedCluster(p.Cluster, audit.EffectsOf(ctx))
	for _, part := range []struct {
		action operation.Action
		rules  []auth.ACL
	}{
		{operation.Create, added[auth.Deny]}, {operation.Create, added[auth.Allow]},
		{operation.Delete, removed[auth.Allow]}, {operation.Delete, removed[auth.Deny]},
	} {
		for rules := range slices.Chunk(part.rules, rulesPerStep) {
			if err := addStep(&steps, cluster, part.action, rules); err != nil {
				return steps, err
			}
		}
	}
	steps.Include(unblock)
	return steps, nil
}

// planBlocks adds the new blocks to steps, and returns the steps that prune the others.
func (p Provider) planBlocks(steps *operation.Steps, r definitions.Request) (unblock operation.Steps, err error) {
	snapshot, listed := p.Gate.Snapshot(), map[string]bool{}
	err = definitions.Each(r, blocksSection, func(e *blockEntry) error {
		if listed[e.Name] {
			return fmt.Errorf("%q is listed twice", e.Name)
		}
		listed[e.Name] = true
		if snapshot.CheckUnblock(e.Name) == nil {
			return nil
		}
		return PlanBlock(steps, p.Gate, e.Name, r.Caller)
	})
	if _, present := r.Sections[blocksSection]; present && r.Prune {
		for _, b := range snapshot.BlockedUsers() {
			if !listed[b.Name] {
				err = cmp.Or(err, PlanUnblock(&unblock, p.Gate, b.Name))
			}
		}
	}
	return unblock, err
}

// compareRules returns the rules to create and to delete, by their effect.
func (p Provider) compareRules(steps *operation.Steps, r definitions.Request) (added, removed map[auth.Effect][]auth.ACL, err error) {
	added, removed = map[auth.Effect][]auth.ACL{}, map[auth.Effect][]auth.ACL{}
	current, exists, listed := p.Gate.Snapshot().ACLs(), map[ruleEntry]bool{}, map[ruleEntry]bool{}
	for i := range current {
		exists[entryOf(&current[i])] = true
	}
	err = definitions.Each(r, rulesSection, func(e *ruleEntry) error {
		rule, err := e.rule()
		if err != nil {
			return err
		}
		a, _ := auth.ACLOf(rule)
		key := entryOf(&a)
		if listed[key] {
			return errors.New("the rule is listed twice")
		}
		listed[key] = true
		if exists[key] {
			return nil
		}
		added[a.Effect] = append(added[a.Effect], a)
		if len(rule.Types) == 1 {
			if why := (&Selector{Literal: e.Literal}).nameWarning(resource{rule.Types[0], rule.Pattern}); why != "" {
				steps.Warn("%s", why)
			}
		}
		return RefuseDirectoryUsers(p.Gate, &Selector{Users: []string{e.User}})
	})
	if _, present := r.Sections[rulesSection]; present && r.Prune {
		for _, a := range current {
			if !listed[entryOf(&a)] {
				removed[a.Effect] = append(removed[a.Effect], a)
			}
		}
	}
	return added, removed, err
}
