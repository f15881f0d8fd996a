package proxy

import (
	"context"
	"path"

	"google.golang.org/grpc"

	"trine/internal/protocol/rocketmq/acl"
	"trine/internal/protocol/rocketmq/proxy/v2"
	"trine/internal/service/auth"
)

// The broker authorizes every request that a call is translated into. The checks here are for what the server answers
// by itself: routes, settings, and errors that reveal whether a topic exists.

// authorize returns FORBIDDEN unless the client may perform at least one of ops on a topic or group.
func (c *client) authorize(ctx context.Context, kind auth.Type, name string, ops ...auth.Op) *v2.Status {
	if c.s.o.Gate == nil {
		return nil
	}
	who, err := c.principal(c.info)
	if err != nil {
		return status(v2.Code_UNAUTHORIZED, err.Error())
	}
	d := c.s.gateway.Denial(ctx, who, kind, name, ops...)
	if d == nil {
		return nil
	}
	request, _ := grpc.Method(ctx)
	c.s.o.Events.Refuse(d.Refusal(path.Base(request)+" "+name).Event(Name, c.info.Remote.String()))
	return status(v2.Code_FORBIDDEN, acl.Remark(d))
}

// authorizeConsumer returns FORBIDDEN unless the client may consume all the topics in the group.
func (c *client) authorizeConsumer(ctx context.Context, group string, topics ...*v2.Resource) *v2.Status {
	denied := c.authorize(ctx, auth.Group, group, auth.Read)
	for i := 0; denied == nil && i < len(topics); i++ {
		denied = c.authorize(ctx, auth.Queue, c.s.topicName(topics[i]), auth.Read)
	}
	return denied
}

// authorizeSettings returns FORBIDDEN unless the client may use every topic and group that its settings name.
func (c *client) authorizeSettings(ctx context.Context, settings *v2.Settings) *v2.Status {
	if sub := settings.GetSubscription(); sub != nil {
		return c.authorizeConsumer(ctx, c.s.subscriberGroup(sub), subscribedTopics(sub)...)
	}
	for _, topic := range settings.GetPublishing().GetTopics() {
		if denied := c.authorize(ctx, auth.Queue, c.s.topicName(topic), auth.Write); denied != nil {
			return denied
		}
	}
	return nil
}
