package rocketmq

import (
	"context"

	"trine/internal/front"
	"trine/internal/protocol/rocketmq/admin"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
)

// What follows is for front ends that turn another protocol's calls into requests of this one: see package rpc.

// Topic returns a topic, nil where there is none. What is not known on this node yet is waited for.
func (f *Front) Topic(ctx context.Context, name string) *topology.Topic {
	if t := f.view.Topic([]byte(name)); t != nil {
		return t
	}
	f.sync(ctx)
	return f.view.Topic([]byte(name))
}

// Cluster returns the node's view of the cluster.
func (f *Front) Cluster() front.Cluster { return f.core.Cluster() }

// Admin returns the service that manages topics, consumer groups and brokers.
func (f *Front) Admin() *admin.Service { return f.admin }

// KnownTopic returns a topic if this node knows it, without waiting for the cluster.
func (f *Front) KnownTopic(name string) *topology.Topic { return f.view.Topic([]byte(name)) }

// HasTopic reports whether this node knows a topic.
func (f *Front) HasTopic(name string) bool { return f.view.Topic([]byte(name)) != nil }

// HasGroup reports whether a consumer group has settings, has had a member, or has offsets.
func (f *Front) HasGroup(name string) bool {
	if f.groups.Configured(name) || f.HasTopic(topology.RetryPrefix+name) {
		return true
	}
	f.offsets.mu.Lock()
	defer f.offsets.mu.Unlock()
	return f.offsets.at[name] != nil
}

// Denial returns why a user may perform none of ops on a topic or group, or nil if one is allowed. Before it denies,
// it waits for rules that were changed through other nodes.
func (f *Front) Denial(ctx context.Context, who auth.Principal, kind auth.Type, name string, ops ...auth.Op) *auth.Denial {
	if f.acl.Denial(who, kind, name, ops...) == nil {
		return nil
	}
	f.sync(ctx)
	return f.acl.Denial(who, kind, name, ops...)
}

// LiteParent returns the topic that a group is bound to, or "". If it is not the expected one, what is not known on this
// node yet is waited for.
func (f *Front) LiteParent(ctx context.Context, group, expected string) string {
	if f.groups.Of(group).LiteParent() != expected {
		f.sync(ctx)
	}
	return f.groups.Of(group).LiteParent()
}

func (f *Front) sync(ctx context.Context) {
	synced := make(chan struct{})
	f.core.Cluster().Sync(func(error) { close(synced) })
	select {
	case <-synced:
	case <-ctx.Done():
	}
}

// Route returns where a topic's queues are at present.
func (f *Front) Route(topic, local string) wire.Route {
	r, _ := f.own.Route([]byte(topic), local)
	return r
}

// ConsumerGroup returns the settings of a consumer group. They must not be changed.
func (f *Front) ConsumerGroup(name string) *admin.Group { return f.groups.Of(name) }

// ReadRefusal returns why a consumer group may not read a topic, or "" if it may.
func (f *Front) ReadRefusal(group, topic string) string { return f.groups.ReadRefusal(group, topic) }

// BrokerOf returns the name of the broker that a message's physical offset is of; "": it is gone.
func (f *Front) BrokerOf(physical int64) string {
	number, _ := wire.PhysicalParts(physical)
	if q := f.view.Queue(number); q != nil {
		return q.Group
	}
	return ""
}

// BrokerGroup returns a broker group and its settings.
func (f *Front) BrokerGroup(name string) *topology.Group { return f.view.Group(name) }

// CancelPop ends the polling time of a pop request. The caller holds the connection's lock.
func (c *Conn) CancelPop(opaque int32) { c.f.pops.Cancel(&c.Conn, opaque) }
