package gateway

import (
	"context"

	"trine/internal/front"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/acl"
	"trine/internal/protocol/rocketmq/availability"
	"trine/internal/protocol/rocketmq/env"
	"trine/internal/protocol/rocketmq/groupconfig"
	"trine/internal/protocol/rocketmq/nameserver"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
)

// Gateway opens connections and performs lookups. It is safe for concurrent use.
type Gateway struct {
	// Open opens a connection to this node's broker. The result is also a PopCanceler.
	Open      func(socket.Wire) socket.Conn
	Node      *env.Node
	Available *availability.Tracker
	Routes    *nameserver.Groups
	Groups    *groupconfig.Store
	ACL       *acl.Server
	// HasOffsets reports whether a consumer group has committed an offset.
	HasOffsets func(group string) bool
}

// PopCanceler is a connection that can end a pop request early.
type PopCanceler interface {
	// CancelPop ends the polling time of the request with the given ID. The caller holds the connection's lock.
	CancelPop(opaque int32)
}

// sync waits until this node has the latest metadata, or ctx ends.
func (g *Gateway) sync(ctx context.Context) { _ = front.AwaitDone(ctx, g.Node.Cluster().Sync) }

// Topic returns a topic, or nil if it does not exist.
func (g *Gateway) Topic(ctx context.Context, name string) *topology.Topic {
	if t := g.KnownTopic(name); t != nil {
		return t
	}
	g.sync(ctx)
	return g.KnownTopic(name)
}

// KnownTopic returns a topic if this node knows it, without waiting for the cluster.
func (g *Gateway) KnownTopic(name string) *topology.Topic { return g.Node.View.Topic([]byte(name)) }

// HasGroup reports whether a consumer group has settings, has had a member, or has offsets.
func (g *Gateway) HasGroup(name string) bool {
	return g.Groups.Configured(name) || g.KnownTopic(topology.RetryPrefix+name) != nil || g.HasOffsets(name)
}

// Denial returns why a user may perform none of ops on a topic or group, or nil if one is allowed.
func (g *Gateway) Denial(ctx context.Context, who auth.Principal, kind auth.Type, name string, ops ...auth.Op) *auth.Denial {
	if g.ACL.Denial(who, kind, name, ops...) == nil {
		return nil
	}
	g.sync(ctx)
	return g.ACL.Denial(who, kind, name, ops...)
}

// LiteParent returns the topic that a group is bound to, or "". It waits for the latest metadata if that is not the expected one.
func (g *Gateway) LiteParent(ctx context.Context, group, expected string) string {
	if g.Groups.Of(group).LiteParent() != expected {
		g.sync(ctx)
	}
	return g.Groups.Of(group).LiteParent()
}

// Route returns a topic's route for a client that has connected to the address local.
func (g *Gateway) Route(topic, local string) wire.Route {
	r, _ := g.Routes.Route([]byte(topic), local)
	return r
}

// BrokerOf returns the broker of the message with a physical offset, or "" if its queue no longer exists.
func (g *Gateway) BrokerOf(physical int64) string {
	number, _ := wire.PhysicalParts(physical)
	if q := g.Node.View.Queue(number); q != nil {
		return q.Group
	}
	return ""
}

// BrokerSettings returns the settings of a broker.
func (g *Gateway) BrokerSettings(name string) *topology.Settings {
	return g.Node.View.Group(name).Settings
}
