package management

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/util/background"

	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
)

// declarers is the most queues, exchanges or bindings that are declared at a time. Concurrent declarations share
// flushes and messages between nodes.
const declarers = 256

// take makes all that definitions name, in the order in which things need each other;
// what is there already stays as it is, but for users, virtual hosts, permissions,
// parameters and policies, which are put. host is "" or where all belongs to.
//
//	users ─▶ hosts ─▶ permissions ─▶ exchanges ─▶ parameters ─▶ policies ─▶ queues ─▶ bindings
func (s *server) take(c *call, o object, host string) error {
	lists, err := sections(o, host)
	if err != nil {
		return err
	}
	for _, step := range []func() error{
		func() error { return s.takeUsers(c, lists["users"], hashedBy(o)) },
		func() error { return s.takeHosts(c, lists["vhosts"]) },
		func() error { return s.fits(lists["queues"], host) },
		// Topic permissions restrict the permissions, so a rejected one must stop the import before those are granted.
		func() error { return s.takePermissions(c, lists["topic_permissions"], Topic) },
		func() error { return s.takePermissions(c, lists["permissions"], Permission) },
		func() error { return s.each(c, "exchange", lists["exchanges"], host, s.takeExchange) },
		func() error { return s.takeGlobals(c, lists["global_parameters"]) },
		func() error { return s.takeParameters(c, lists["parameters"], host) },
		func() error { return s.takePolicies(c, lists["policies"], host) },
		func() error { return s.each(c, "queue", lists["queues"], host, s.takeQueue) },
		func() error { return s.each(c, "binding", lists["bindings"], host, s.takeBinding) },
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// importedUsers returns the changes that store the users of a definitions file.
func importedUsers(known *auth.Snapshot, list []object, algorithm string) ([]core.Change, error) {
	var cs []core.Change
	for _, u := range list {
		ch, err := importedUser(known, u, algorithm)
		if err != nil {
			return nil, entryFailed("user", u, "", err)
		}
		cs = append(cs, ch)
	}
	return cs, nil
}

// usersPerUpdate keeps the changes of one transaction below their limit.
const usersPerUpdate = 20_000

func (s *server) takeUsers(c *call, list []object, algorithm string) error {
	for some := range slices.Chunk(list, usersPerUpdate) {
		err := s.update(c, func(tx *front.Tx) error {
			known := s.known()
			cs, err := importedUsers(known, some, algorithm)
			known.Apply(tx, cs...)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// importedUser returns the change that stores a user of a definitions file. algorithm is the default for its hash.
func importedUser(known *auth.Snapshot, u object, algorithm string) (core.Change, error) {
	if _, there := u["tags"]; !there {
		u["tags"] = ""
	}
	if text(u, "hashing_algorithm") == "" {
		u["hashing_algorithm"] = algorithm
	}
	return User(known, text(u, "name"), u, true)
}

// flattenMetadata copies a virtual host's metadata to its top level, unless a key is already set there.
func flattenMetadata(h object) {
	meta, _ := h["metadata"].(object)
	for _, key := range []string{"description", "tags", "default_queue_type", protectedKey} {
		if _, set := h[key]; !set && meta[key] != nil {
			h[key] = meta[key]
		}
	}
}

func (s *server) takeHosts(c *call, list []object) error {
	for _, h := range list {
		flattenMetadata(h)
		if err := s.clearHostName(c, text(h, "name")); err != nil {
			return err
		}
	}
	return s.update(c, func(tx *front.Tx) error {
		for _, h := range list {
			cs, err := s.hostChanges(tx, text(h, "name"), h, c.Principal)
			if err != nil {
				return entryFailed("virtual host", h, "", err)
			}
			s.known().Apply(tx, cs...)
		}
		return nil
	})
}

// updateHost is like update, for changes in one virtual host.
func (s *server) updateHost(c *call, host string, plan func(*front.Tx) error) error {
	return s.update(c, func(tx *front.Tx) error {
		if !topology.HostExists(tx, host) {
			return missingHost(host)
		}
		return plan(tx)
	})
}

// missingHost is the answer where definitions need a virtual host that is not there.
func missingHost(name string) error {
	return bad(fmt.Sprintf("Please create virtual host %q prior to importing definitions.", name))
}

func (s *server) takePermissions(c *call, list []object,
	change func(user, vhost string, o object) (core.Change, error)) error {
	return s.update(c, func(tx *front.Tx) error {
		known := s.known()
		var cs []core.Change
		for _, p := range list {
			user, vhost := text(p, "user"), text(p, "vhost")
			if !topology.HostExists(tx, vhost) {
				return entryFailed("permissions", p, vhost, missingHost(vhost))
			}
			if _, there := known.Account(user); !there {
				return entryFailed("permissions", p, vhost, bad(fmt.Sprintf("{no_such_user,<<%q>>}", user)))
			}
			ch, err := change(user, vhost, p)
			if err != nil {
				return entryFailed("permissions", p, vhost, err)
			}
			cs = append(cs, ch)
		}
		known.Apply(tx, cs...)
		return nil
	})
}

// fits refuses more queues than their virtual hosts may have.
func (s *server) fits(list []object, host string) error {
	more := map[string]int{}
	var order []string
	for _, q := range list {
		h := hostOf(q, host)
		if s.f.View().Queue(h, text(q, "name")) == nil {
			if more[h] == 0 {
				order = append(order, h)
			}
			more[h]++
		}
	}
	for _, h := range order {
		limit, there := s.f.View().Limit(h, topology.QueuesMax), s.f.View().QueueCount(h)
		if limit >= 0 && there+more[h] > limit {
			return bad(fmt.Sprintf("Adding %d queue(s) to virtual host %q would exceed the limit of %d "+
				"queue(s).\n\nThis virtual host currently has %d queue(s) defined.\n\nImport aborted!",
				more[h], h, limit, there))
		}
	}
	return nil
}

func (s *server) takeGlobals(c *call, list []object) error {
	var cs []core.Change
	for _, p := range list {
		value, err := json.Marshal(p["value"])
		if err != nil {
			return bad(err.Error())
		}
		cs = append(cs, core.Change{Key: topology.GlobalKey(text(p, "name")), Value: value})
	}
	return s.update(c, front.Applying(cs...))
}

// takeParameters puts parameters: those that are limits or operators' policies as such.
func (s *server) takeParameters(c *call, list []object, host string) error {
	for _, p := range list {
		h, component, name := hostOf(p, host), text(p, "component"), text(p, "name")
		err := s.updateHost(c, h, func(tx *front.Tx) error {
			switch value, _ := p["value"].(object); component {
			case "policy", "operator_policy":
				return s.setPolicy(tx, h, name, value, component == "operator_policy")
			case limitsComponent:
				setHostLimits(tx, h, value, false)
				return nil
			}
			raw, err := json.Marshal(p["value"])
			if err != nil {
				return bad(err.Error())
			}
			s.importParameter(c, topology.Parameter{VHost: h, Component: component, Name: name, Value: raw})
			return nil
		})
		if err != nil {
			return entryFailed(component+" parameter", p, h, err)
		}
	}
	return nil
}

func (s *server) takePolicies(c *call, list []object, host string) error {
	for _, p := range list {
		h := hostOf(p, host)
		if err := s.updateHost(c, h, func(tx *front.Tx) error { return s.setPolicy(tx, h, text(p, "name"), p, false) }); err != nil {
			return entryFailed("policy", p, h, err)
		}
	}
	return nil
}

func (s *server) setPolicy(tx *front.Tx, host, name string, o object, operator bool) error {
	p := topology.Policy{VHost: host, Name: name, Pattern: text(o, "pattern"), ApplyTo: cmp.Or(text(o, "apply-to"), "all")}
	p.Priority, _ = number(o, "priority")
	raw, err := json.Marshal(o["definition"])
	if err == nil {
		err = json.Unmarshal(raw, &p.Definition)
	}
	if err != nil {
		return bad(err.Error())
	}
	if p.Definition.RemoteStorage == true && !s.o.HasBucket {
		return bad(fmt.Sprintf("policy %q sets remote-storage, but this node has no bucket; set --tier-url on every node", name))
	}
	if operator {
		return clusterError(topology.SetOperatorPolicy(tx, p))
	}
	return clusterError(topology.SetPolicy(s.f.Core().Cluster(), tx, p))
}

// each declares the entries of a list concurrently, and stops at the first error. kind names them in errors.
func (s *server) each(c *call, kind string, list []object, host string,
	method func(object, string) (wire.Method, error)) error {
	ctx, cancel := context.WithCancelCause(c.Context())
	defer cancel(nil)
	window := background.NewWindow(s.o.Activity)
	work := func(list []object) {
		d := declarer{f: s.f, client: c.info()}
		defer d.close()
		for _, o := range list {
			if ctx.Err() != nil {
				return
			}
			h := hostOf(o, host)
			if !s.f.View().HasHost(h) {
				cancel(entryFailed(kind, o, h, missingHost(h)))
				return
			}
			m, err := method(o, h)
			if err == nil && m != nil {
				err = window.Do(func() error { return d.declare(ctx, h, m) })
			}
			if err != nil {
				cancel(entryFailed(kind, o, h, err))
				return
			}
		}
	}
	var wait sync.WaitGroup
	share := (len(list) + declarers - 1) / declarers
	for from := 0; from < len(list); from += share {
		wait.Go(func() { work(list[from:min(from+share, len(list))]) }) // waited for below
	}
	wait.Wait()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return s.sync(c)
}

// declarer carries out methods with nobody's permissions asked, on one connection for as long as
// they are about the same virtual host. After an error it is of no more use.
type declarer struct {
	f      *amqp091.Front
	client socket.Info
	host   string
	conn   *amqp091.LocalConn
}

func (d *declarer) close() {
	if d.conn != nil {
		d.conn.Close()
	}
}

func (d *declarer) declare(ctx context.Context, host string, m wire.Method) error {
	if d.conn == nil || d.host != host {
		d.close()
		d.host, d.conn = host, amqp091.OpenLocal(d.f, auth.Principal{}, host, d.client)
	}
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	_, err := d.conn.Call(ctx, m)
	var e *wire.Error
	if !errors.As(err, &e) {
		return err
	}
	name, _, _ := strings.Cut(e.ReplyText(), " - ")
	refusal := bad(strings.ToLower(name) + ": " + e.Text)
	if e.Code == wire.NotFound || e.Code == wire.InternalError || e.Code == wire.ResourceError {
		return transient{refusal}
	}
	return refusal
}

// transient marks a refusal that a node failure or a concurrent import can cause.
type transient struct{ error }

func (t transient) Unwrap() error { return t.error }

func (s *server) takeExchange(o object, host string) (wire.Method, error) {
	name := text(o, "name")
	if systemName(name) || s.f.View().Exchange(host, name) != nil {
		return nil, nil
	}
	return exchangeDeclaration(o)
}

func exchangeDeclaration(o object) (*wire.ExchangeDeclare, error) {
	args, err := table(o["arguments"])
	if err != nil {
		return nil, err
	}
	return &wire.ExchangeDeclare{Exchange: text(o, "name"), Type: text(o, "type"), Durable: flag(o, "durable"),
		AutoDelete: flag(o, "auto_delete"), Internal: flag(o, "internal"), Arguments: args}, nil
}

func (s *server) takeQueue(o object, host string) (wire.Method, error) {
	name := text(o, "name")
	if systemName(name) || s.f.View().Queue(host, name) != nil {
		return nil, nil
	}
	return queueDeclaration(o)
}

func queueDeclaration(o object) (*wire.QueueDeclare, error) {
	args, err := table(o["arguments"])
	if err != nil {
		return nil, err
	}
	_, says := o["durable"]
	return &wire.QueueDeclare{Queue: text(o, "name"), Durable: flag(o, "durable") || !says,
		AutoDelete: flag(o, "auto_delete"), Arguments: args}, nil
}

func (s *server) takeBinding(o object, host string) (wire.Method, error) {
	source, dest, toQueue := text(o, "source"), text(o, "destination"), text(o, "destination_type") == "queue"
	if source == "" {
		return nil, nil // every queue has it
	}
	var missing []string
	miss := func(kind, name string) {
		missing = append(missing, fmt.Sprintf("{not_found,{resource,<<%q>>,%s,<<%q>>}}", host, kind, name))
	}
	v := s.f.View()
	if v.Exchange(host, source) == nil {
		miss("exchange", source)
	}
	if toQueue && v.Queue(host, dest) == nil {
		miss("queue", dest)
	} else if !toQueue && v.Exchange(host, dest) == nil {
		miss("exchange", dest)
	}
	if len(missing) > 0 {
		return nil, bad("{resources_missing,[" + strings.Join(missing, ",\n") + "]}")
	}
	args, err := table(o["arguments"])
	if err != nil {
		return nil, err
	}
	switch key := text(o, "routing_key"); {
	case v.Bound(host, topology.BindingKey(host, source, toQueue, dest, key, args)):
		return nil, nil
	case toQueue:
		return &wire.QueueBind{Queue: dest, Exchange: source, RoutingKey: key, Arguments: args}, nil
	default:
		return &wire.ExchangeBind{Destination: dest, Source: source, RoutingKey: key, Arguments: args}, nil
	}
}
