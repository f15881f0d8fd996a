package mqtt

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/statemachine"
	"trine/internal/front/statemachine/host"
	"trine/internal/protocol/rabbitmq/mqtt/mapping"
	"trine/internal/protocol/rabbitmq/mqtt/retained"
	"trine/internal/protocol/rabbitmq/mqtt/session"
	"trine/internal/protocol/rabbitmq/mqtt/topictree"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
	"trine/internal/protocol/rabbitmq/mqtttopic"
)

// The methods in this file are for operators. They block, and check no permissions.

// SessionInfo describes a session.
type SessionInfo struct {
	VHost, ClientID, User string
	Connected             bool
	Node                  core.NodeID // of its connection
	Since                 core.Stamp  // when it was connected or disconnected
	ExpirySeconds         uint32
	WillTopic             string
	Queue                 string // empty if it has none

	// Subscriptions omits those in a relay, which only the connection's node knows.
	Subscriptions []SubscriptionInfo
}

// SubscriptionInfo describes a subscription.
type SubscriptionInfo struct {
	Filter string
	QoS    uint8
}

// sessionPage is the number of sessions in one answer of the registry.
const sessionPage = 512

// Sessions returns the sessions of a virtual host, or of all if vhost is empty, sorted by virtual host and client ID.
func (s *Server) Sessions(ctx context.Context, vhost string) (all []SessionInfo, err error) {
	if err := s.sync(ctx); err != nil {
		return nil, err
	}
	var partitions [session.Partitions][]SessionInfo
	var asking errgroup.Group
	for i, stream := range registryStreams {
		asking.Go(func() (err error) {
			partitions[i], err = s.sessionsIn(ctx, stream, vhost)
			return err
		})
	}
	if err := asking.Wait(); err != nil {
		return nil, err
	}
	all = slices.Concat(partitions[:]...)
	slices.SortFunc(all, func(a, b SessionInfo) int {
		return cmp.Or(cmp.Compare(a.VHost, b.VHost), cmp.Compare(a.ClientID, b.ClientID))
	})
	return all, nil
}

func (s *Server) sessionsIn(ctx context.Context, stream, vhost string) (all []SessionInfo, err error) {
	r := session.Request{Op: session.List, Limit: sessionPage}
	if vhost != "" {
		r.Prefix = string(session.KeyOf(vhost, ""))
	}
	for {
		var a session.Answer
		if err := ignoreNotExist(s.ask(ctx, stream, r.Fields, a.Fields)); err != nil {
			return nil, err
		}
		for _, info := range a.Sessions {
			r.Key, all = info.Key, append(all, s.describe(info))
		}
		if len(a.Sessions) < sessionPage {
			return all, nil
		}
	}
}

// Session returns one session, or an error of the kind core.NotExist.
func (s *Server) Session(ctx context.Context, vhost, clientID string) (SessionInfo, error) {
	if err := s.sync(ctx); err != nil {
		return SessionInfo{}, err
	}
	key := session.KeyOf(vhost, clientID)
	r, a := session.Request{Op: session.List, Prefix: string(key), Limit: 1}, session.Answer{}
	if err := ignoreNotExist(s.ask(ctx, registryStreams[key.Partition()], r.Fields, a.Fields)); err != nil {
		return SessionInfo{}, err
	}
	if len(a.Sessions) == 0 || a.Sessions[0].Key != key {
		return SessionInfo{}, &core.Error{Op: "find MQTT session", Name: clientID, Kind: core.NotExist}
	}
	return s.describe(a.Sessions[0]), nil
}

func (s *Server) describe(from session.Info) SessionInfo {
	info := SessionInfo{User: from.User, Connected: from.Owner != session.Owner{}, Since: from.Since,
		ExpirySeconds: from.Expiry, WillTopic: from.WillTopic}
	info.VHost, info.ClientID = from.Key.Split()
	if node := s.core.Streams().Lookup(nodeStream(from.Owner.Node)); node != nil {
		info.Node = node.Owner.Node
	}
	q := s.view.Queue(info.VHost, queueName(info.ClientID))
	if q != nil {
		info.Queue = q.Name
	}
	for _, sub := range s.storedSubscriptions(from.Key, q) {
		info.Subscriptions = append(info.Subscriptions, SubscriptionInfo{sub.Filter, sub.QoS})
	}
	slices.SortFunc(info.Subscriptions, func(a, b SubscriptionInfo) int { return cmp.Compare(a.Filter, b.Filter) })
	return info
}

// DeleteSession ends a session. It closes its connection, publishes its will and deletes its queue.
func (s *Server) DeleteSession(ctx context.Context, vhost, clientID string) error {
	if _, err := s.Session(ctx, vhost, clientID); err != nil {
		return err
	}
	_, err := s.take(ctx, &session.Request{Op: session.Delete, Key: session.KeyOf(vhost, clientID)}, wire.AdministrativeAction,
		func(string) error { return nil })
	return err
}

// RetainedMessage describes a retained message.
type RetainedMessage struct {
	Topic           string
	QoS             uint8
	ContentType     string
	Payload         []byte // possibly only its start
	Size            int    // of the whole payload
	Stored, Expires core.Stamp
}

// Retained returns up to limit retained messages that match a filter, oldest first, and the number of all matches. An
// empty filter matches every topic. Payloads are cut at payloadMax bytes.
func (s *Server) Retained(ctx context.Context, vhost, filter string, limit, payloadMax int) (messages []RetainedMessage, total int, err error) {
	if filter != "" && (!mqtttopic.ValidFilter(filter) || topictree.TooDeep(filter)) {
		return nil, 0, core.Fail("list retained messages", core.Invalid, "invalid topic filter %q", filter)
	}
	if err := s.sync(ctx); err != nil {
		return nil, 0, err
	}
	total, err = s.scanRetained(ctx, vhost, filter, 0, max(limit, 1), func(page []retainedMessage) error {
		for _, m := range page {
			messages = append(messages, RetainedMessage{Topic: m.Topic, QoS: m.QoS, ContentType: m.Properties.ContentType.Value,
				Payload: bytes.Clone(m.Payload[:min(len(m.Payload), payloadMax)]), Size: len(m.Payload), Stored: m.stored,
				Expires: m.expires})
		}
		return nil
	})
	return messages[:min(len(messages), limit)], total, err
}

// DeleteRetained deletes the retained message of a topic. Subscribers are not told.
func (s *Server) DeleteRetained(ctx context.Context, vhost, topic string) error {
	if !mqtttopic.ValidTopic(topic) {
		return core.Fail("delete retained message", core.Invalid, "invalid topic %q: it must not be empty or contain + or #", topic)
	}
	if _, total, err := s.Retained(ctx, vhost, topic, 0, 0); err != nil {
		return err
	} else if total == 0 {
		return &core.Error{Op: "delete retained message", Name: topic, Kind: core.NotExist}
	}
	return s.storeRetained(ctx, vhost, &retained.Request{}, []*mapping.Message{{Publish: wire.Publish{Topic: topic, Retain: true}}})
}

// Stats are one node's figures. Their sums over all nodes describe the cluster.
type Stats struct {
	// Of the streams that the node leads.
	Sessions, ConnectedSessions     int64
	RetainedMessages, RetainedBytes int64

	DroppedQoS0 uint64 // messages for slow subscribers
	Wills       uint64 // that the node has published
}

// Stats returns this node's figures. They omit the streams that do not answer before ctx ends.
func (s *Server) Stats(ctx context.Context) Stats {
	stats := Stats{DroppedQoS0: s.droppedQoS0.Load(), Wills: s.wills.Load()}
	ask := func(leader *host.Leader, request any) any {
		reply, _ := front.Await(ctx, func(done func(any, error)) {
			leader.Ask(statemachine.Event{What: request}, func(reply any) { done(reply, nil) })
		})
		return reply
	}
	for _, leader := range s.registry.All() {
		if a, ok := ask(leader, &session.Request{Op: session.Count}).(*session.Answer); ok {
			stats.Sessions += int64(a.Total)
			stats.ConnectedSessions += int64(a.Connected)
		}
	}
	for _, leader := range s.retainedLeaders() {
		if a, ok := ask(leader, &retained.Request{}).(*retained.Answer); ok {
			stats.RetainedMessages += a.Count
			stats.RetainedBytes += a.Bytes
		}
	}
	return stats
}
