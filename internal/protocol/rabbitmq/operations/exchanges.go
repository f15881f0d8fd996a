package operations

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"trine/internal/core"
	"trine/internal/front/audit"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
	"trine/internal/service/operation"
)

// Exchange is a request to declare an exchange.
type Exchange struct {
	VHost, Name string
	topology.ExchangeDoc
}

// Subject implements Entry.
func (x Exchange) Subject() operation.Change {
	return operation.Change{Kind: "exchange", VHost: x.VHost, Name: x.Name}
}

// DecodeExchange reads the properties of an exchange.
func DecodeExchange(vhost, name string, o object) (Exchange, error) {
	d := topology.ExchangeDoc{Type: apijson.Text(o, "type"), Durable: apijson.Flag(o, "durable"),
		AutoDelete: apijson.Flag(o, "auto_delete"), Internal: apijson.Flag(o, "internal")}
	var err error
	if d.Arguments, err = apijson.Table(o["arguments"]); err == nil && max(len(name), len(d.Type)) > wire.ShortMax {
		err = apijson.Bad("exchange name or type is too long")
	}
	return Exchange{vhost, declare.Name(name), d}, err
}

// Check returns an AMQP error if no such exchange can be created.
func (x Exchange) Check() error {
	return cmp.Or(declare.Exchange(x.Type, x.Arguments), declare.Alternate(x.Arguments, declare.Subject{Kind: "exchange", Name: x.Name, VHost: x.VHost}))
}

// DeclareExchanges creates exchanges. An existing one must be equivalent, except in an import.
func DeclareExchanges(ctx context.Context, s *Session, mode Mode, exchanges ...Exchange) (*Op, error) {
	return send(ctx, s, exchanges, func(x Exchange, rights *acl.Rights) (method, error) {
		existing := s.exchange(x.VHost, x.Name)
		m := &wire.ExchangeDeclare{Exchange: x.Name, Type: x.Type, Durable: x.Durable, AutoDelete: x.AutoDelete, Internal: x.Internal, Arguments: x.Arguments}
		if existing != nil && s.Origin.skipsExisting() && existing != s.planned.exchanges[resource{x.VHost, x.Name}] {
			return method{ignored: difference(declare.SameExchange(existing, m, x.VHost), existing.Arguments, x.Arguments)}, nil
		}
		if err := cmp.Or(declare.NotDefault(x.Name), rights.May(acl.Configure, auth.Exchange, x.Name), declare.Exchange(x.Type, x.Arguments)); err != nil {
			return method{}, err
		}
		if existing != nil && s.Origin.skipsExisting() { // an earlier entry creates it
			return method{}, declare.SameExchange(existing, m, x.VHost)
		}
		c, err := mode.begin(x, existing != nil)
		switch {
		case err != nil:
			return method{}, err
		case existing != nil && s.Origin == Apply:
			return method{}, checkUnchanged(difference(declare.SameExchange(existing, m, x.VHost), existing.Arguments, x.Arguments))
		case existing != nil:
			return changing(m), declare.SameExchange(existing, m, x.VHost)
		}
		err = cmp.Or(declare.Reserved("exchange", x.Name), rights.MayForward(s.Front.View(), auth.Exchange, x.Name, x.Arguments, "alternate-exchange"), x.Check())
		if err != nil {
			return method{}, err
		}
		put(&s.planned.exchanges, resource{x.VHost, x.Name}, topology.NewExchange(x.Name, x.ExchangeDoc))
		c.Set("type", "", x.Type)
		c.Set("durable", "", strconv.FormatBool(x.Durable))
		c.Set("auto_delete", "", audit.Flag(x.AutoDelete))
		c.Set("internal", "", audit.Flag(x.Internal))
		setAll(&c, "", nil, x.Arguments.Any())
		return changing(m, c), nil
	})
}

// DeleteExchanges deletes exchanges with their bindings and their delayed messages. It uses only their names.
func DeleteExchanges(ctx context.Context, s *Session, ifUnused bool, exchanges ...Exchange) (*Op, error) {
	view := s.Front.View()
	return send(ctx, s, exchanges, func(request Exchange, rights *acl.Rights) (method, error) {
		x := view.Exchange(request.VHost, request.Name)
		if x == nil {
			return method{}, Missing(request)
		}
		err := cmp.Or(declare.NotDefault(x.Name), rights.May(acl.Configure, auth.Exchange, x.Name), s.Front.CheckExchangeDeletion(request.VHost, x, ifUnused))
		if err != nil {
			return method{}, err
		}
		c := deletion(request)
		if store := view.Store(topology.Delays, request.VHost, x.Name); store != nil {
			s.count(ctx, store.Stream).deleteAll(&c, store.Stream)
		}
		return changing(&wire.ExchangeDelete{Exchange: x.Name, IfUnused: ifUnused}, c), nil
	})
}

// Binding is a request to add or remove a binding.
type Binding struct {
	VHost string
	model.Binding
}

// Subject implements Entry.
func (b Binding) Subject() operation.Change {
	kind := fmt.Sprintf("binding from exchange %q to %s %q with key %q", b.Source, b.destinationType(), b.Destination, b.Key)
	if len(b.Arguments) > 0 {
		kind += " and arguments " + ArgumentsKey(b.Arguments)
	}
	return operation.Change{Kind: kind, VHost: b.VHost}
}

// describe returns the change of a binding. Its kind is the same for all bindings, and its name is that of the source.
func (b Binding) describe(action operation.Action, verb string) operation.Change {
	c := run(b, verb)
	c.Action, c.Kind, c.Name = action, "binding", b.Source
	return c
}

func (b Binding) destinationType() string {
	if b.ToQueue {
		return "queue"
	}
	return "exchange"
}

// DecodeBinding reads the routing key and the arguments of a binding.
func DecodeBinding(vhost, source, destination string, toQueue bool, o object) (Binding, error) {
	b := model.Binding{Source: declare.Name(source), Destination: declare.Name(destination), ToQueue: toQueue, Key: apijson.Text(o, "routing_key")}
	var err error
	if b.Arguments, err = apijson.Table(o["arguments"]); err == nil && len(b.Key) > wire.ShortMax {
		err = apijson.Bad("routing key is too long")
	}
	return Binding{vhost, b}, err
}

// BindingOf returns the request for an existing binding.
func BindingOf(b *topology.BindingInfo) Binding {
	return Binding{b.VHost, model.Binding{Source: b.Source, Destination: b.Destination, ToQueue: b.ToQueue, Key: b.Key, Arguments: b.Table}}
}

// EncodeBinding returns a binding as RabbitMQ exports it.
func EncodeBinding(b *topology.BindingInfo) object {
	return object{"source": b.Source, "vhost": b.VHost, "destination": b.Destination,
		"destination_type": BindingOf(b).destinationType(), "routing_key": b.Key, "arguments": b.Arguments}
}

// Bind adds bindings. Definitions skip those that exist.
func Bind(ctx context.Context, s *Session, bindings ...Binding) (*Op, error) {
	view := s.Front.View()
	withArguments := sync.OnceValue(func() map[string]bool { // a client may have encoded the same arguments differently
		names := map[string]bool{}
		for _, b := range view.Bindings("") {
			if len(b.Table) > 0 {
				names[EntryName(BindingOf(&b))] = true
			}
		}
		return names
	})
	return send(ctx, s, bindings, func(b Binding, rights *acl.Rights) (method, error) {
		if err := s.checkBinding(b, rights); err != nil {
			return method{}, err
		}
		var m wire.Method = &wire.ExchangeBind{Destination: b.Destination, Source: b.Source, RoutingKey: b.Key, Arguments: b.Arguments}
		if b.ToQueue {
			m = &wire.QueueBind{Queue: b.Destination, Exchange: b.Source, RoutingKey: b.Key, Arguments: b.Arguments}
		}
		switch exists := view.Bound(b.VHost, topology.BindingKey(b.VHost, b.Source, b.ToQueue, b.Destination, b.Key, b.Arguments)); {
		case exists && s.Origin == Request:
			return changing(m), nil
		case exists || s.Origin == Apply && len(b.Arguments) > 0 && withArguments()[EntryName(b)]:
			return method{}, nil
		}
		return changing(m, b.describe(operation.Create, "Create")), nil
	})
}

func (s *Session) checkBinding(b Binding, rights *acl.Rights) error {
	view := s.Front.View()
	err := rights.MayChangeBinding(view, b.Source, b.ToQueue, b.Destination, b.Key)
	if err == nil && !b.ToQueue {
		err = rights.MayFeed(view.Exchange(b.VHost, b.Destination), b.Destination, nil)
	}
	if err != nil {
		return err
	}
	var terms []string
	miss := func(kind, name string, cause error) {
		terms, err = append(terms, fmt.Sprintf("{not_found,{resource,<<%q>>,%s,<<%q>>}}", b.VHost, kind, name)), cause
	}
	source := s.exchange(b.VHost, b.Source)
	if source == nil {
		miss("exchange", b.Source, declare.NoExchange(b.Source, b.VHost))
	}
	var q *topology.Queue
	if !b.ToQueue && s.exchange(b.VHost, b.Destination) == nil {
		miss("exchange", b.Destination, declare.NoExchange(b.Destination, b.VHost))
	} else if b.ToQueue {
		if q = s.queue(b.VHost, b.Destination); q == nil {
			miss("queue", b.Destination, declare.NoQueue(b.Destination, b.VHost))
		}
	}
	switch {
	case err != nil && s.Origin != Request:
		return apijson.Bad("{resources_missing,["+strings.Join(terms, ",\n")+"]}").Explain(core.Invalid, "%s", apijson.Reason(err))
	case err != nil:
		return err
	case q != nil && q.Exclusive:
		return declare.Locked(q.Name, q.VHost)
	}
	return declare.Binding(source, q, b.Key, b.Arguments)
}

// Unbind removes existing bindings.
func Unbind(ctx context.Context, s *Session, bindings ...Binding) (*Op, error) {
	return send(ctx, s, bindings, func(b Binding, rights *acl.Rights) (method, error) {
		err := rights.MayChangeBinding(s.Front.View(), b.Source, b.ToQueue, b.Destination, b.Key)
		var m wire.Method = &wire.ExchangeUnbind{Destination: b.Destination, Source: b.Source, RoutingKey: b.Key, Arguments: b.Arguments}
		if b.ToQueue {
			m = &wire.QueueUnbind{Queue: b.Destination, Exchange: b.Source, RoutingKey: b.Key, Arguments: b.Arguments}
			if q := s.queue(b.VHost, b.Destination); err == nil && q != nil && q.Exclusive {
				err = declare.Locked(q.Name, q.VHost)
			}
		}
		return changing(m, b.describe(operation.Delete, "Delete")), err
	})
}
