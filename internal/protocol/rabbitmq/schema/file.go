package schema

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/service/auth"
)

type object = apijson.Object

// file has the entries of a definitions file.
type file struct {
	entries []operations.Entry
	mode    operations.Mode
	index   map[string]int // in entries, by operations.EntryName
}

// entriesOf returns the entries of one type.
func entriesOf[E operations.Entry](f *file) (all []E) {
	for _, entry := range f.entries {
		if e, ok := entry.(E); ok {
			all = append(all, e)
		}
	}
	return all
}

func (f *file) has(e operations.Entry) bool {
	_, ok := f.index[operations.EntryName(e)]
	return ok
}

// decoder converts the entries of a definitions file.
type decoder struct {
	origin    operations.Origin
	vhost     string // if it is set, it replaces that of each entry, and the sections for the whole cluster are ignored
	algorithm string // of password hashes that name none
}

// clusterSections are the sections that an import into one virtual host ignores.
var clusterSections = []string{"users", "vhosts", "permissions", "topic_permissions", "global_parameters"}

// decode returns the entries of a file, after checking what does not depend on the cluster. Of an import's repeated
// entries, the last one counts, except for queues and exchanges: their plan checks that the entries are equivalent.
func decode(o object, vhost string, origin operations.Origin) (*file, error) {
	d, f := decoder{origin, vhost, hashedBy(o)}, &file{index: map[string]int{}}
	err := d.each(o, func(section string, _ int, e object) error {
		entry, err := d.entry(section, e)
		if entry == nil {
			return err
		}
		name := operations.EntryName(entry)
		at, repeated := f.index[name]
		if origin == operations.Apply {
			if err = cmp.Or(checkFields(section, e), err); repeated { // a misspelled field explains a missing one
				err = apijson.Bad("the entry is repeated")
			}
		}
		switch {
		case err != nil:
			return &apijson.EntryError{Entry: name, Err: err}
		case repeated && section != "queues" && section != "exchanges":
			f.entries[at] = entry
		default:
			f.index[name], f.entries = len(f.entries), append(f.entries, entry)
		}
		return nil
	})
	return f, err
}

// each calls visit for the entries of all sections, unless one lacks its name or its virtual host.
func (d decoder) each(o object, visit func(section string, i int, e object) error) error {
	for _, section := range Sections {
		list, err := listOf(o, section)
		if err != nil {
			return err
		}
		if d.vhost != "" && slices.Contains(clusterSections, section) {
			continue
		}
		for i, e := range list {
			if err := d.checkIdentity(section, i+1, e); err != nil {
				return err
			}
			if err := visit(section, i, e); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkIdentity returns an error if an entry lacks its name or its virtual host. position starts at 1.
func (d decoder) checkIdentity(section string, position int, e object) error {
	for _, key := range []string{"name", "vhost", "user"} {
		if _, isText := e[key].(string); d.origin == operations.Apply && e[key] != nil && !isText {
			return apijson.Bad(fmt.Sprintf("entry %d of section %q: %s must be a string; put %v in quotes", position, section, key, e[key]))
		}
	}
	name, named := e["name"].(string)
	if !strings.HasSuffix(section, "permissions") && section != "bindings" && (!named || name == "" && section != "exchanges") {
		return apijson.Bad(fmt.Sprintf("an entry of section %q has no name; nothing was imported", section)).
			Explain(core.Invalid, "entry %d of section %q has no name", position, section)
	}
	inVHost := !slices.Contains(clusterSections, section) || strings.HasSuffix(section, "permissions")
	if inVHost && d.vhost == "" && apijson.Text(e, "vhost") == "" {
		return apijson.Bad(fmt.Sprintf("an entry of section %q has no vhost; to import the definitions of a single "+
			"virtual host, use /api/definitions/VHOST", section)).
			Explain(core.Invalid, `entry %d of section %q has no vhost; specify it, for example "/"`, position, section)
	}
	return nil
}

// listOf returns one section of a definitions file.
func listOf(o object, name string) ([]object, error) {
	list, ok := o[name].([]any)
	if o[name] != nil && !ok {
		return nil, apijson.Bad(fmt.Sprintf("section %q must be a list", name))
	}
	var all []object
	for i, e := range list {
		m, ok := e.(object)
		if !ok {
			return nil, apijson.Bad(fmt.Sprintf("entry %d of section %q must be an object", i+1, name))
		}
		all = append(all, m)
	}
	return all, nil
}

// entry returns the request for an entry, also together with an error. It returns nil for what the broker creates itself.
func (d decoder) entry(section string, e object) (operations.Entry, error) {
	name, vhost := apijson.Text(e, "name"), cmp.Or(d.vhost, apijson.Text(e, "vhost"))
	switch section {
	case "users":
		return d.user(name, e)
	case "vhosts":
		flat, _ := e["metadata"].(object)
		flat = maps.Collect(maps.All(flat))
		maps.DeleteFunc(flat, func(_ string, v any) bool { return v == nil })
		maps.Copy(flat, e)
		return operations.DecodeVHost(name, flat)
	case "permissions":
		return operations.DecodePermission(apijson.Text(e, "user"), vhost, e, operations.Replace)
	case "topic_permissions":
		return operations.DecodeTopicPermission(apijson.Text(e, "user"), vhost, e, operations.Replace)
	case "global_parameters":
		return operations.Parameter{Name: name, Value: e["value"]}, nil
	case "policies":
		p := operations.Policy{VHost: vhost, Name: name, Fields: e}
		return p, p.Check(d.origin)
	case "parameters":
		return d.parameter(operations.Parameter{VHost: vhost, Component: apijson.Text(e, "component"), Name: name, Value: e["value"]})
	case "bindings":
		if apijson.Text(e, "source") == "" && (d.origin != operations.Apply || e["source"] != nil) { // every queue has it
			return nil, nil
		}
		return operations.DecodeBinding(vhost, apijson.Text(e, "source"), apijson.Text(e, "destination"), e["destination_type"] == "queue", e)
	}
	if systemName(name) {
		return nil, nil
	}
	if section == "exchanges" {
		x, err := operations.DecodeExchange(vhost, name, e)
		if e["durable"] == nil && d.origin == operations.Apply {
			x.Durable = true
		}
		return x, cmp.Or(err, checkFlags(e))
	}
	var conflict error
	if d.origin == operations.Apply {
		conflict = applyQueueType(e)
	}
	q, err := operations.DecodeQueue(vhost, name, e)
	if value, specified := e["durable"]; !specified || value == nil && d.origin == operations.Apply {
		q.Durable = true
	}
	return q, cmp.Or(err, conflict, checkFlags(e))
}

// systemName reports whether a name is reserved for the broker.
func systemName(name string) bool { return name == "" || strings.HasPrefix(name, "amq.") }

func (d decoder) user(name string, e object) (operations.User, error) {
	u, err := operations.DecodeUser(name, e, d.algorithm)
	if u.Tags == nil {
		u.Tags = []string{}
	}
	if err == nil && d.origin == operations.Apply {
		return u, decodeUserExtensions(&u, e)
	}
	if u.Password == "" && u.Hash == nil {
		u.Hash = new(auth.Hash)
	}
	return u, err
}

func (d decoder) parameter(p operations.Parameter) (operations.Entry, error) {
	switch p.Component {
	case "policy", "operator_policy":
		fields, _ := p.Value.(object)
		policy := operations.Policy{VHost: p.VHost, Name: p.Name, Operator: p.Component == "operator_policy", Fields: fields}
		return policy, policy.Check(d.origin)
	case operations.LimitsComponent:
		return operations.DecodeLimits(p.VHost, p.Value, d.origin == operations.Apply)
	}
	return p, p.CheckImport()
}

// checkFlags rejects values such as "yes" or 1, which would be read as false.
func checkFlags(o object) error {
	for _, key := range []string{"durable", "auto_delete", "internal"} {
		switch o[key] {
		case nil, true, false, "true", "false":
		default:
			return apijson.Bad(fmt.Sprintf("invalid value %v for %q (use true or false)", o[key], key))
		}
	}
	return nil
}

// hashedBy returns the algorithm of password hashes that name none, which depends on the release that exported them.
func hashedBy(o object) string {
	version := cmp.Or(apijson.Text(o, "rabbitmq_version"), apijson.Text(o, "rabbit_version"))
	if minor, ok := strings.CutPrefix(version, "3."); ok && len(minor) > 1 && minor[0] <= '5' && minor[1] == '.' {
		return auth.Algorithms[2]
	}
	return auth.Algorithms[0]
}

// PlanImport plans the import of parsed definitions, into one virtual host unless vhost is empty. It sets s.Origin.
func PlanImport(ctx context.Context, s *operations.Session, o object, vhost string) (*operations.Op, error) {
	s.Origin = operations.Import
	f, err := decode(o, vhost, s.Origin)
	if err != nil {
		return nil, err
	}
	return f.plan(ctx, s)
}

// plan returns the steps that store the entries, in the order in which they depend on each other.
func (f *file) plan(ctx context.Context, s *operations.Session) (*operations.Op, error) {
	all, mode := new(operations.Op), f.mode
	for _, plan := range []func() (*operations.Op, error){
		func() (*operations.Op, error) { return operations.PutUsers(s, mode, entriesOf[operations.User](f)...) },
		func() (*operations.Op, error) {
			return operations.PutVHosts(s, mode, entriesOf[operations.VHost](f)...)
		},
		func() (*operations.Op, error) { // they restrict the permissions, so they must exist first
			return operations.SetTopicPermissions(s, mode, entriesOf[operations.TopicPermission](f)...)
		},
		func() (*operations.Op, error) {
			return operations.SetPermissions(s, mode, entriesOf[operations.Permission](f)...)
		},
		func() (*operations.Op, error) {
			return operations.DeclareExchanges(ctx, s, mode, entriesOf[operations.Exchange](f)...)
		},
		func() (*operations.Op, error) {
			return operations.SetLimits(s, mode, entriesOf[operations.Limits](f)...)
		},
		func() (*operations.Op, error) {
			return operations.ChangePolicies(ctx, s, mode, entriesOf[operations.Policy](f)...)
		},
		func() (*operations.Op, error) {
			return operations.DeclareQueues(ctx, s, mode, entriesOf[operations.Queue](f)...)
		},
		func() (*operations.Op, error) { return operations.Bind(ctx, s, entriesOf[operations.Binding](f)...) },
		func() (*operations.Op, error) { // a shovel that starts earlier would declare its queues without their arguments
			return operations.SetParameters(s, mode, entriesOf[operations.Parameter](f)...)
		},
	} {
		op, err := plan()
		if err != nil {
			return nil, err
		}
		all.Include(op.Steps)
	}
	return all, nil
}
