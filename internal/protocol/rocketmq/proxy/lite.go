package proxy

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"trine/internal/protocol/rocketmq/lite/dispatch"
	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

func isLite(t v2.ClientType) bool {
	return t == v2.ClientType_LITE_PUSH_CONSUMER || t == v2.ClientType_LITE_SIMPLE_CONSUMER
}

// checkLiteMode refuses a lite consumer in a regular group, and the reverse.
func (s *Server) checkLiteMode(ctx context.Context, settings *v2.Settings) *v2.Status {
	sub, lite := settings.GetSubscription(), isLite(settings.GetClientType())
	group, topic := s.subscriberGroup(sub), ""
	if lite && len(sub.Subscriptions) > 0 {
		topic = s.topicName(sub.Subscriptions[0].Topic)
	}
	switch bound := s.gateway.LiteParent(ctx, group, topic); {
	case lite && bound == "":
		return status(v2.Code_ILLEGAL_CONSUMER_GROUP, "group "+group+" requires the lite.bind.topic attribute for lite consumers")
	case !lite && bound != "":
		return status(v2.Code_ILLEGAL_CONSUMER_GROUP, "group "+group+" has the lite.bind.topic attribute and accepts only lite consumers")
	case topic != "" && bound != topic:
		return notBound(group, bound, topic)
	}
	return nil
}

func notBound(group, bound, topic string) *v2.Status {
	return status(v2.Code_ILLEGAL_TOPIC, fmt.Sprintf("lite.bind.topic of group %s is %q, not %q", group, bound, topic))
}

// lite opens a request about lite topics.
func (s *session) lite(code int, group, topic string) *request {
	r := s.request(code)
	r.w.Str("consumerGroup", group)
	r.w.Str("topic", topic)
	r.w.Str("clientId", s.c.id)
	return r
}

// popLite opens a request for messages of the client's lite topics.
func (s *session) popLite(t *taking, wait time.Duration) *request {
	r := s.lite(wire.PopLite, t.group, t.topic)
	r.w.Int("maxMsgNum", int64(t.ask.BatchSize))
	r.w.Int("invisibleTime", t.invisible.Milliseconds())
	r.w.Int("pollTime", wait.Milliseconds())
	r.w.Str("attemptId", t.ask.GetAttemptId())
	return r
}

var liteActions = map[v2.LiteSubscriptionAction]dispatch.Op{
	v2.LiteSubscriptionAction_PARTIAL_ADD:     dispatch.Subscribe,
	v2.LiteSubscriptionAction_PARTIAL_REMOVE:  dispatch.Unsubscribe,
	v2.LiteSubscriptionAction_COMPLETE_ADD:    dispatch.Replace,
	v2.LiteSubscriptionAction_COMPLETE_REMOVE: dispatch.Replace,
}

// SyncLiteSubscription changes which lite topics a consumer reads.
func (s *Server) SyncLiteSubscription(ctx context.Context, ask *v2.SyncLiteSubscriptionRequest) (
	*v2.SyncLiteSubscriptionResponse, error) {
	c, st := s.caller(ctx)
	if st == nil {
		st = c.subscribeLite(ctx, ask)
	}
	return &v2.SyncLiteSubscriptionResponse{Status: st}, nil
}

func (c *client) subscribeLite(ctx context.Context, ask *v2.SyncLiteSubscriptionRequest) *v2.Status {
	group, topic := c.s.names(ask.Group, ask.Topic)
	adds := ask.Action == v2.LiteSubscriptionAction_PARTIAL_ADD
	var names []string
	for _, name := range ask.LiteTopicSet {
		switch why := topology.WrongLiteName(name); {
		case why != "" && adds:
			return status(v2.Code_ILLEGAL_LITE_TOPIC, why)
		case why == "" && ask.Action != v2.LiteSubscriptionAction_COMPLETE_REMOVE:
			names = append(names, name)
		}
	}
	if bound := c.s.gateway.LiteParent(ctx, group, topic); bound != topic {
		return cmp.Or(c.authorizeConsumer(ctx, group, ask.Topic), notBound(group, bound, topic))
	}
	session := c.remote()
	r := session.lite(wire.SubscribeLite, group, topic)
	r.w.Int("action", int64(liteActions[ask.Action]))
	if adds {
		start, at := startOf(ask.OffsetOption)
		r.w.Int("start", int64(start))
		r.w.Int("at", at)
	}
	r.w.Body()
	r.w.B = append(r.w.B, strings.Join(names, " ")...)
	if err := session.ask(ctx, r); err != nil {
		return failed(err)
	}
	defer r.free()
	return outcome(r)
}

func startOf(option *v2.OffsetOption) (dispatch.Start, int64) {
	switch o := option.GetOffsetType().(type) {
	case *v2.OffsetOption_Offset:
		return dispatch.Position, o.Offset
	case *v2.OffsetOption_TailN:
		return dispatch.Back, o.TailN
	case *v2.OffsetOption_Timestamp:
		return dispatch.Time, o.Timestamp
	}
	switch option.GetPolicy() {
	case v2.OffsetOption_MIN:
		return dispatch.Position, 0
	case v2.OffsetOption_MAX:
		return dispatch.End, 0
	}
	return dispatch.Last, 0
}

// leaveLite ends the subscriptions of a client that stops. If that fails, they expire.
func (c *client) leaveLite(ctx context.Context) {
	settings := c.currentSettings()
	if sub := settings.GetSubscription(); isLite(settings.GetClientType()) && len(sub.GetSubscriptions()) > 0 {
		c.subscribeLite(ctx, &v2.SyncLiteSubscriptionRequest{Action: v2.LiteSubscriptionAction_COMPLETE_REMOVE,
			Group: sub.Group, Topic: sub.Subscriptions[0].Topic})
	}
}
