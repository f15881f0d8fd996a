package acl

import (
	"errors"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/route"
	"trine/internal/protocol/rabbitmq/topickey"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
)

// Access is what RabbitMQ's permissions are about.
type Access uint8

// The kinds of access.
const (
	Configure Access = iota // make and delete
	Write                   // put into
	Read                    // take out of
)

var accesses = [...]struct {
	name string
	op   auth.Op
}{{"configure", auth.Create}, {"write", auth.Write}, {"read", auth.Read}}

// Rights are those of a user in a virtual host.
type Rights struct {
	auth.Principal
	Gate  Gate
	VHost string

	ClientID     string // of an MQTT client, for {client_id} in topic permissions
	MQTTExchange string // the exchange whose routing keys are MQTT topics
}

// Topic returns the routing keys that the user may use with a topic exchange, or nil if they are not restricted.
func (r *Rights) Topic(exchange string) *auth.Topic {
	return r.Gate.TopicOf(r.Principal, r.VHost, exchange).ForClient(r.ClientID)
}

func (r *Rights) check(a Access, typ auth.Type, name string) error {
	if typ == auth.Exchange && name == "" {
		name = "amq.default"
	}
	return r.Gate.Check(r.Principal, auth.Need{Op: accesses[a].op,
		Resource: auth.Resource{Type: typ, Tenant: r.VHost, Name: name}})
}

// May refuses what the user is not allowed to do with a queue or an exchange.
func (r *Rights) May(a Access, typ auth.Type, name string) error {
	err := r.check(a, typ, name)
	if err == nil {
		return nil
	}
	if typ == auth.Exchange && name == "" {
		name = "amq.default"
	}
	switch {
	case IsUndecided(err):
		return r.undecided(a, string(typ)+" '"+name+"'", err)
	case core.KindOf(err) == core.Denied:
		return r.denial(a, string(typ)+" '"+name+"'", err)
	}
	return wire.Errorf(wire.InternalError, "cluster is temporarily unavailable: %v", err)
}

// MayKnow refuses one who may do nothing with a queue or an exchange to find out whether
// it is there.
func (r *Rights) MayKnow(typ auth.Type, name string) error {
	for a := range accesses {
		if err := r.check(Access(a), typ, name); IsUndecided(err) {
			return r.undecided(Access(a), string(typ)+" '"+name+"'", err)
		} else if core.KindOf(err) != core.Denied {
			return nil
		}
	}
	return r.May(Configure, typ, name)
}

// MayAlso asks for what a declaration's further exchange needs: to read the one that
// gives messages on, and to write to the other.
func (r *Rights) MayAlso(typ auth.Type, name string, args wire.Table, arg string) error {
	v, ok := args.Get(arg)
	if !ok {
		return nil
	}
	to, _ := v.Text()
	if err := r.May(Read, typ, name); err != nil {
		return err
	}
	return r.May(Write, auth.Exchange, string(to))
}

// MayFeed asks for what it needs that messages come to an exchange by another way than being
// published there, as dead letters do: where the user's rights to it go by topics, the key that
// they all get, or every key where they keep their own. x is nil where it does not exist yet.
func (r *Rights) MayFeed(x *topology.Exchange, name string, key *string) error {
	t := r.Topic(name)
	if key != nil && len(*key) >= wire.ShortMax { // a message's header can continue it
		key = nil
	}
	switch {
	case t == nil || x != nil && x.Kind != route.TopicKind || t.MayWriteAll():
		return nil
	case key == nil && r.Delegated(): // a backend can only be asked about one key
		return r.mayUseKey(t, Write, name, "#")
	case key == nil:
		return r.denial(Write, "all topics in exchange '"+name+"'", nil)
	}
	return r.mayWriteKey(t, name, []byte(*key))
}

// MayBind asks for what a binding's routing key needs where the user's rights to its
// source go by topics.
func (r *Rights) MayBind(x *topology.Exchange, key string) error {
	if x.Kind != route.TopicKind {
		return nil
	}
	if t := r.Topic(x.Name); t != nil {
		return r.mayUseKey(t, Read, x.Name, key)
	}
	return nil
}

func (r *Rights) noTopic(a Access, exchange, key string) *wire.Error {
	need := auth.Need{Op: accesses[a].op, Resource: auth.Resource{Type: auth.Exchange, Tenant: r.VHost, Name: exchange}}
	return r.denial(a, "topic '"+key+"' in exchange '"+exchange+"'", auth.MissingRoutingKey(r.Principal, need, key))
}

// denial returns RabbitMQ's reply for a missing permission. cause may be nil.
func (r *Rights) denial(a Access, object string, cause error) *wire.Error {
	e := wire.Errorf(wire.AccessRefused, "%s access to %s in vhost '%s' refused for user '%s'", accesses[a].name, object, r.VHost, r.User)
	e.MissingPermission, e.Cause = true, cause
	return e
}

// IsDenial reports whether err is a refusal of Rights. Other errors also have the code wire.AccessRefused, for example
// those for reserved names.
func IsDenial(err error) bool {
	e, ok := errors.AsType[*wire.Error](err)
	return ok && e.MissingPermission
}

// Writes are the exchanges that a channel is known to be allowed to write to.
type Writes struct {
	revision uint64
	names    map[string]*auth.Topic // nil: whatever the key
}

// writesMax bounds what a channel remembers.
const writesMax = 256

// May is Rights.May(Write) to an exchange, remembered while the rules stay.
func (w *Writes) May(r *Rights, exchange []byte) error {
	if now := r.Gate.Revision(); w.revision != now || len(w.names) >= writesMax {
		clear(w.names)
		w.revision = now
	}
	if _, known := w.names[string(exchange)]; known {
		if r.Delegated() {
			return r.May(Write, auth.Exchange, string(exchange))
		}
		return nil
	}
	name := string(exchange)
	if err := r.May(Write, auth.Exchange, name); err != nil {
		return err
	}
	if w.names == nil {
		w.names = map[string]*auth.Topic{}
	}
	w.names[name] = r.Topic(name)
	return nil
}

// MayKey asks for a message's routing keys, CC and BCC among them, once May has found the
// exchange.
func (w *Writes) MayKey(r *Rights, x *topology.Exchange, key []byte, f *wire.Fields) error {
	if x.Kind != route.TopicKind {
		return nil
	}
	t := w.names[x.Name]
	if t == nil {
		return nil
	}
	if err := r.mayWriteKey(t, x.Name, key); err != nil {
		return err
	}
	if f.Flags&wire.HasHeaders == 0 {
		return nil
	}
	if len(key) == wire.ShortMax {
		if _, full, ok := topickey.FromHeader(key, f.Headers); ok {
			if err := r.mayWriteKey(t, x.Name, []byte(full)); err != nil {
				return err
			}
		}
	}
	more, err := message.Copies(f.Headers)
	if err == nil {
		err = r.CheckKeyCount(len(more))
	}
	for i := 0; err == nil && i < len(more); i++ {
		err = r.mayWriteKey(t, x.Name, more[i])
	}
	return err
}

// MayForward checks the permissions for the dead letter or alternate exchange that argument names.
func (r *Rights) MayForward(view *topology.View, typ auth.Type, name string, args wire.Table, argument string) error {
	if err := r.MayAlso(typ, name, args, argument); err != nil {
		return err
	}
	v, ok := args.Get(argument)
	if !ok {
		return nil
	}
	target, _ := v.Text()
	var key *string
	if v, ok := args.Get("x-dead-letter-routing-key"); ok && typ == auth.Queue {
		text, _ := v.Text()
		key = new(string(text))
	}
	return r.MayFeed(view.Exchange(r.VHost, string(target)), string(target), key)
}

// MayChangeBinding checks the permissions for adding or removing a binding. The default exchange can have none.
func (r *Rights) MayChangeBinding(view *topology.View, source string, toQueue bool, destination, key string) error {
	typ := auth.Queue
	if !toQueue {
		typ = auth.Exchange
		if err := declare.NotDefault(destination); err != nil {
			return err
		}
	}
	if err := declare.NotDefault(source); err != nil {
		return err
	}
	if err := r.May(Write, typ, destination); err != nil {
		return err
	}
	if err := r.May(Read, auth.Exchange, source); err != nil {
		return err
	}
	if x := view.Exchange(r.VHost, source); x != nil {
		return r.MayBind(x, key)
	}
	return nil
}
