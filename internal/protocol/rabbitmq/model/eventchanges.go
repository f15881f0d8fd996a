package model

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"math"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
)

// internalUser is RabbitMQ's name for the broker as the cause of an event.
const internalUser = "rmq-internal"

// ClusterFor returns the cluster for the updates of a user, and publishes the events for them before they are confirmed.
// An empty user stands for the broker.
func (b *Broker) ClusterFor(user string) front.Cluster {
	return front.Observe(b.core.Cluster(), func(changes []core.Change) func(error) { return b.prepareEvents(user, changes) })
}

// prepareEvents must be called before changes are applied. Pass their result to publish.
func (b *Broker) prepareEvents(user string, changes []core.Change) (publish func(error)) {
	// The first binding of the event exchange receives the event of its own creation.
	mayBind := b.events.vhost != "" && len(changes) > 0 && strings.Contains(changes[0].Key, topology.EventExchange)
	if !mayBind && !b.events.wanted() {
		return func(error) {}
	}
	events := b.topologyEvents(changes)
	if gate, ok := b.opts.Gate.(*auth.Gate); ok {
		users := gate.Snapshot()
		for _, c := range changes {
			events = append(events, accessEvents(users, users.DescribeChange(c))...)
		}
	}
	return func(err error) {
		for i := 0; i < len(events) && err == nil; i++ {
			b.events.publishChangeBy(user, events[i])
		}
	}
}

func (p *eventPublisher) publishChangeBy(user string, e event) {
	p.publishChange(event{e.key, slices.Clip(e.headers).PutString(actorHeader, cmp.Or(user, internalUser))})
}

func objectHeaders(vhost, name string) wire.Table {
	headers := wire.Table(nil).PutString("name", name)
	if vhost == "" {
		return headers
	}
	return headers.PutString("vhost", vhost)
}

func (b *Broker) topologyEvents(changes []core.Change) (all []event) {
	listed := map[string]bool{}
	for _, c := range changes {
		listed[c.Key] = c.Key != ""
	}
	for _, e := range b.view.Effects(changes, b.core.Cluster().Get) {
		if e.Kind == topology.VHostObject && e.Deleted { // its contents are removed afterward, possibly by several nodes
			contents := slices.DeleteFunc(topology.HostContents(b.core, e.Name, math.MaxInt), func(c core.Change) bool { return listed[c.Key] })
			all = append(all, b.topologyEvents(contents)...)
		}
		if e.Deleted {
			all = append(all, deletionEvents(&e)...)
		} else {
			all = append(all, creationEvents(&e)...)
		}
	}
	return all
}

func creationEvents(e *topology.Effect) []event {
	headers := slices.Clip(objectHeaders(e.VHost, e.Name))
	switch e.Kind {
	case topology.ExchangeObject:
		x := &e.Exchange
		return []event{{"exchange.created", headers.PutString("type", x.Type).PutBool("durable", x.Durable).
			PutBool("auto_delete", x.AutoDelete).PutBool("internal", x.Internal).PutArray("arguments", fieldTerms(x.Arguments))}}
	case topology.BindingObject:
		return []event{{"binding.created", bindingHeaders(e)}}
	case topology.VHostObject:
		key, h := "vhost.created", &e.Host
		if e.Existed {
			key = "vhost.updated"
		}
		return []event{{key, headers.PutString("description", h.Description).PutArray("tags", stringArray(h.Tags)).
			PutString("default_queue_type", cmp.Or(h.QueueType, "undefined")).PutBool("tracing", h.Tracing).
			PutBool("protected_from_deletion", h.Protected)}}
	case topology.VHostLimitsObject:
		limits := jsonTable(e.Value)
		return []event{{"parameter.set", headers.PutString("component", "vhost-limits").PutTable("value", limits)},
			{"vhost.limits.set", append(headers, limits...)}}
	case topology.PolicyObject:
		return []event{{"policy.set", append(headers, jsonTable(e.Value)...)}}
	case topology.OperatorPolicyObject:
		policy := jsonTable(e.Value)
		return []event{{"parameter.set", headers.PutString("component", "operator_policy").PutTable("value", policy)},
			{"policy.set", append(headers, policy...)}}
	case topology.ParameterObject: // without the value, which can contain credentials
		return []event{{"parameter.set", headers.PutString("component", e.Component)}}
	}
	return nil
}

func deletionEvents(e *topology.Effect) []event {
	headers := slices.Clip(objectHeaders(e.VHost, e.Name))
	switch e.Kind {
	case topology.QueueObject:
		if !deletesItself(e.Queue.Stream) {
			return []event{queueDeletionEvent(e.VHost, e.Name, e.Queue.Kind)}
		}
	case topology.ExchangeObject:
		return []event{{"exchange.deleted", headers}}
	case topology.BindingObject:
		return []event{{"binding.deleted", bindingHeaders(e)}}
	case topology.VHostObject:
		return []event{{"vhost.deleted", headers}}
	case topology.VHostLimitsObject:
		return []event{{"parameter.cleared", headers.PutString("component", "vhost-limits")}, {"vhost.limits.cleared", headers}}
	case topology.PolicyObject:
		return []event{{"policy.cleared", headers}}
	case topology.OperatorPolicyObject:
		return []event{{"parameter.cleared", headers.PutString("component", "operator_policy")}, {"operator.policy.cleared", headers}}
	case topology.ParameterObject:
		return []event{{"parameter.cleared", headers.PutString("component", e.Component)}}
	}
	return nil
}

func bindingHeaders(e *topology.Effect) wire.Table {
	b := &e.Binding
	return wire.Table(nil).PutString("vhost", e.VHost).PutString("source_name", b.Source).PutString("source_kind", "exchange").
		PutString("destination_name", b.Destination).PutString("destination_kind", destinationKind(b.ToQueue)).
		PutString("routing_key", b.Key).PutArray("arguments", fieldTerms(b.Arguments))
}

func destinationKind(toQueue bool) string {
	if toQueue {
		return "queue"
	}
	return "exchange"
}

func queueTypeHeader(kind string) string { return "rabbit_" + kind + "_queue" }

// publishQueueCreation receives the result of defining a queue for a connection.
func (p *eventPublisher) publishQueueCreation(user, vhost, name string, conn uint64, q *topology.Label, err error) {
	if err != nil || !p.wanted() {
		return
	}
	owner := ""
	if q.Exclusive {
		owner = p.processID(conn, -1)
	}
	p.publishChangeBy(user, event{"queue.created", objectHeaders(vhost, name).PutString("type", queueTypeHeader(q.Kind)).
		PutBool("durable", q.Durable).PutBool("auto_delete", q.AutoDelete).PutBool("exclusive", q.Exclusive).
		PutString("owner_pid", owner).PutArray("arguments", fieldTerms(q.Arguments))})
}

func queueDeletionEvent(vhost, name, kind string) event {
	return event{"queue.deleted", objectHeaders(vhost, name).PutString("type", queueTypeHeader(kind))}
}

// deletesItself reports whether a queue can disappear without a request.
func deletesItself(s *core.Stream) bool {
	return s.Queue != nil && (s.Queue.AutoDelete || s.Queue.IdleMs > 0)
}

// publishAutomaticDeletion is called on every node for every deleted queue. The metadata does not tell why a queue that
// deletesItself was deleted, so the caretaker publishes all such events, and the node that served a request does not.
func (b *Broker) publishAutomaticDeletion(s *core.Stream) {
	vhost, name, isQueue := topology.CutName(s.Name, topology.StreamPrefix)
	if !isQueue || !deletesItself(s) || !b.events.wanted() || !b.isCaretaker() {
		return
	}
	var label topology.Label
	if json.Unmarshal(s.Labels, &label) == nil && !label.Reply {
		b.events.publishChangeBy("", queueDeletionEvent(vhost, name, label.Kind))
	}
}

func accessEvents(before *auth.Snapshot, e auth.AccessChange) []event {
	if e.Kind == 0 {
		return nil
	} else if e.Kind == auth.UserChange {
		return userEvents(before, e)
	}
	key, headers := "permission", wire.Table(nil).PutString("user", e.User).PutString("vhost", e.Tenant)
	if e.Kind == auth.TopicPermissionChange {
		key, headers = "topic.permission", headers.PutString("exchange", e.Exchange)
	} else if !e.Deleted {
		headers = headers.PutString("configure", e.Configure)
	}
	if e.Deleted {
		return []event{{key + ".deleted", headers}}
	}
	return []event{{key + ".created", headers.PutString("write", e.Write).PutString("read", e.Read)}}
}

func userEvents(before *auth.Snapshot, e auth.AccessChange) (all []event) {
	old, existed := before.Account(e.User)
	headers := slices.Clip(objectHeaders("", e.User))
	switch {
	case e.Deleted:
		return []event{{"user.deleted", headers}}
	case !existed:
		all = append(all, event{"user.created", headers})
	case e.PasswordChanged && e.HasPassword:
		all = append(all, event{"user.password.changed", headers})
	case e.PasswordChanged:
		all = append(all, event{"user.password.cleared", headers})
	}
	if !existed || !slices.Equal(old.Tags, e.Tags) {
		all = append(all, event{"user.tags.set", headers.PutArray("tags", stringArray(e.Tags))})
	}
	if !maps.Equal(old.Limits, e.Limits) {
		limits := objectHeaders("", "limits").PutString("username", e.User)
		for _, name := range slices.Sorted(maps.Keys(e.Limits)) {
			limits = limits.PutInt(name, int64(e.Limits[name]))
		}
		all = append(all, event{"user.limits.set", limits})
	}
	return all
}

func stringArray(texts []string) (a wire.Array) {
	for _, s := range texts {
		a = a.PutString(s)
	}
	return a
}

// jsonTable converts a JSON object. The result is empty if no table can represent it.
func jsonTable(text []byte) wire.Table {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	var object map[string]any
	if decoder.Decode(&object) != nil {
		return nil
	}
	t, _ := wire.TableOf(object)
	return t
}
