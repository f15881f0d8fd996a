package schema

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"

	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/definitions"
	"trine/internal/service/operation"
)

// pruner plans the deletion of the objects that a file lacks.
type pruner struct {
	*operations.Session
	op         *operations.Op
	referenced map[string]bool // the users, virtual hosts and exchanges that the file's entries need, by operations.EntryName
}

// prune adds to op the deletion of what an export would contain, and the file's sections do not.
func (p Provider) prune(ctx context.Context, s *operations.Session, r definitions.Request, wanted *file, op *operations.Op) error {
	pr := &pruner{s, op, references(wanted, r)}
	surplus, d := &file{}, decoder{origin: operations.Import}
	exported, err := json.Marshal(p.export()) // the decoder needs the types that a file has
	if err != nil {
		return err
	}
	current, _ := (&topology.Parameter{Value: exported}).Decode().(object)
	for _, section := range Sections {
		if _, listed := r.Sections[section]; !listed {
			continue
		}
		list, _ := listOf(current, section)
		for _, e := range list {
			// Only the identity matters, which an entry also has after an error.
			if entry, _ := d.entry(section, e); entry != nil && !wanted.has(entry) && pr.mayDelete(entry) {
				surplus.entries = append(surplus.entries, entry)
			}
		}
	}
	bindings, limits := entriesOf[operations.Binding](surplus), entriesOf[operations.Limits](surplus)
	if len(bindings) > 0 { // the export has lost the exact encoding of their arguments
		names := map[string]bool{}
		for _, b := range bindings {
			names[operations.EntryName(b)] = true
		}
		bindings = nil
		for _, info := range s.Front.View().Bindings("") {
			if b := operations.BindingOf(&info); names[operations.EntryName(b)] {
				bindings = append(bindings, b)
			}
		}
	}
	for i := range limits {
		limits[i] = operations.NoLimits(limits[i].VHost)
	}
	err = cmp.Or(
		pr.include(operations.DeleteParameters(s, entriesOf[operations.Parameter](surplus)...)),
		pr.include(operations.Unbind(ctx, s, bindings...)),
		pr.include(operations.DeleteExchanges(ctx, s, false, entriesOf[operations.Exchange](surplus)...)),
		pr.deletePolicies(ctx, entriesOf[operations.Policy](surplus)),
		pr.include(operations.SetLimits(s, operations.Replace, limits...)),
		pr.include(operations.DeletePermissions(s, entriesOf[operations.Permission](surplus)...)),
		pr.include(operations.DeleteTopicPermissions(s, entriesOf[operations.TopicPermission](surplus)...)),
		pr.deleteUsers(entriesOf[operations.User](surplus)))
	for _, v := range entriesOf[operations.VHost](surplus) {
		err = cmp.Or(err, pr.include(operations.DeleteEmptyVHost(ctx, s, v.Name)))
	}
	return err
}

func references(f *file, r definitions.Request) map[string]bool {
	names := map[string]bool{}
	add := func(e operations.Entry) { names[operations.EntryName(e)] = true }
	for _, entry := range f.entries {
		add(operations.VHost{Name: entry.Subject().VHost})
		switch e := entry.(type) {
		case operations.Limits:
			add(operations.VHost{Name: e.VHost})
		case operations.Permission:
			add(operations.User{Name: e.User})
		case operations.TopicPermission:
			add(operations.User{Name: e.User})
		case operations.Binding:
			if add(operations.Exchange{VHost: e.VHost, Name: e.Source}); !e.ToQueue {
				add(operations.Exchange{VHost: e.VHost, Name: e.Destination})
			}
		}
	}
	var rules []struct{ User string }
	_ = json.Unmarshal(r.Sections["acls"], &rules) // their provider reports errors
	for _, rule := range rules {
		add(operations.User{Name: rule.User})
	}
	return names
}

// mayDelete reports whether an object may be pruned, and otherwise warns.
func (p *pruner) mayDelete(entry operations.Entry) bool {
	view, name, why := p.Front.View(), operations.EntryName(entry), ""
	const storesMessages = "it can contain messages"
	switch e := entry.(type) {
	case operations.Queue:
		why = storesMessages
	case operations.User:
		if p.Caller.Local() && e.Name == p.Caller.User {
			why = "it is the user who applies the definitions"
		}
	case operations.VHost:
		if h, _ := view.Host(e.Name); h.Protected {
			why = "it is protected from deletion"
		} else if view.QueueCount(e.Name) > 0 || len(topology.HostStreams(p.Front.Core(), e.Name)) > 0 {
			why = "it has queues or other stored messages"
		}
	case operations.Exchange:
		if cmp.Or(view.Store(topology.Delays, e.VHost, e.Name), view.Store(topology.History, e.VHost, e.Name)) != nil {
			why = storesMessages
		}
	case operations.Binding:
		if x := view.Exchange(e.VHost, e.Source); x != nil && x.AutoDelete {
			why = "its auto-delete exchange would be deleted with it"
		}
	case operations.Parameter:
		if e.BuffersMessages(e.Stored().Value) {
			why = "it has a queue that can contain messages"
		}
	}
	if p.referenced[name] {
		why = "other entries refer to it"
	}
	if why != "" {
		p.op.Warn("%s is not pruned, because %s", name, why)
	}
	return why == ""
}

func (p *pruner) include(op *operations.Op, err error) error {
	if err == nil {
		p.op.Include(op.Steps)
	}
	return err
}

// deletePolicies keeps all policies of a virtual host in which another policy would take over and delete messages.
func (p *pruner) deletePolicies(ctx context.Context, policies []operations.Policy) error {
	if len(policies) == 0 {
		return nil
	}
	for i := range policies {
		policies[i].Fields = nil
	}
	trial, err := operations.ChangePolicies(ctx, p.Fork(), operations.Replace, policies...)
	if err != nil {
		return err
	}
	losing := map[string]string{} // a queue by its virtual host
	for _, c := range trial.Plan().Changes {
		if c.Kind == "queue" && (c.Action == operation.Delete || c.Messages > 0 || c.Uncounted) {
			losing[c.VHost] = c.Name
		}
	}
	policies = slices.DeleteFunc(policies, func(policy operations.Policy) bool {
		queue, keep := losing[policy.VHost]
		if keep {
			p.op.Warn("%s is not pruned, because queue %q would lose messages under the remaining policies", operations.EntryName(policy), queue)
		}
		return keep
	})
	return p.include(operations.ChangePolicies(ctx, p.Session, operations.Replace, policies...))
}

// deleteUsers keeps the administrators if none would remain.
func (p *pruner) deleteUsers(users []operations.User) error {
	var all, others []string
	for _, u := range users {
		if all = append(all, u.Name); !p.Users().Administers(u.Name) {
			others = append(others, u.Name)
		}
	}
	err := p.include(operations.DeleteUsers(p.Session, false, all...))
	if err == nil || len(others) == len(all) {
		return err
	}
	p.op.Warn("no administrator is pruned: %s", apijson.Reason(err))
	return p.include(operations.DeleteUsers(p.Session, false, others...))
}
