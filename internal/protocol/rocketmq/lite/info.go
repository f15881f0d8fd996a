package lite

import (
	"trine/internal/core"
	"trine/internal/protocol/rocketmq/lite/dispatch"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// What mqadmin asks about lite topics. It asks every broker and adds up, so each one tells of the lite topics whose last
// message it has.

type object = map[string]any

const (
	listMax = 1000
	topMax  = 100 // unless the request says
)

// report answers with the machine's report, as shown.
func (s *Service) report(c *remoting.Conn, topic, broker string, q dispatch.Request,
	show func(t *topology.Topic, r *dispatch.Report) object) {
	t := s.parent(c, topic)
	if t == nil || c.Cmd.IsOneway() {
		return
	}
	if name := c.Cmd.Str("liteTopic"); name != "" {
		q.Names = []string{name}
	}
	if q.Max <= 0 || q.Max > listMax {
		q.Max = listMax
	}
	q.Op, q.Queues = dispatch.Describe, broker+"/"
	ask := c.Ask()
	s.ask(t.Name, q, func(a *dispatch.Answer, err error) {
		c.Locked(func(core.Now) {
			if err != nil {
				c.Outcome(ask, err)
				return
			}
			c.AnswerTo(ask, wire.Success, "")
			c.EndBody(wire.Encode(show(t, a.Report)))
		})
	})
}

// parentInfo responds with a parent topic's TTL, its groups and its number of lite topics.
func (s *Service) parentInfo(c *remoting.Conn, broker string) {
	s.report(c, c.Cmd.Str("topic"), broker, dispatch.Request{}, func(t *topology.Topic, r *dispatch.Report) object {
		return object{"topic": t.Name, "ttl": t.LiteMinutes(), "groups": s.o.Groups.BoundTo(t.Name), "lmqNum": r.Topics,
			"liteTopicCount": r.Topics}
	})
}

// topicInfo responds with a lite topic's offsets and subscribers.
func (s *Service) topicInfo(c *remoting.Conn, broker string) {
	name := c.Cmd.Str("liteTopic")
	s.report(c, c.Cmd.Str("parentTopic"), broker, dispatch.Request{}, func(t *topology.Topic, r *dispatch.Report) object {
		var p dispatch.Progress
		if len(r.Longest) > 0 {
			p = r.Longest[0]
		}
		subscribers := []object{}
		for _, one := range r.Subscribers {
			subscribers = append(subscribers, object{"clientId": one.ID, "group": one.Group})
		}
		return object{"parentTopic": t.Name, "liteTopic": name, "subscriber": subscribers, "shardingToBroker": r.Topics > 0,
			"topicOffset": object{"minOffset": p.First, "maxOffset": p.End, "lastUpdateTimestamp": p.Last}}
	})
}

// clientInfo responds with a client's subscriptions and the times of its last activity.
func (s *Service) clientInfo(c *remoting.Conn, broker string) {
	q := dispatch.Request{Client: dispatch.Client{Group: c.Cmd.Str("group"), ID: c.Cmd.Str("clientId")},
		Max: int(c.Cmd.Int("maxCount", listMax))}
	s.report(c, c.Cmd.Str("parentTopic"), broker, q, func(t *topology.Topic, r *dispatch.Report) object {
		return object{"parentTopic": t.Name, "group": q.Group, "clientId": q.ID, "lastAccessTime": r.Heard,
			"lastConsumeTime": r.Took, "liteTopicCount": r.Subscriptions, "liteTopicSet": r.Names}
	})
}

// groupInfo responds with a group's lag, and with the lite topics that lag most.
func (s *Service) groupInfo(c *remoting.Conn, broker string) {
	g, name := s.o.Groups.Of(c.Cmd.Str("group")), c.Cmd.Str("liteTopic")
	if g.LiteParent() == "" {
		c.FailAfterSync(wire.InvalidParameter, "the group does not have the lite.bind.topic attribute")
		return
	}
	q := dispatch.Request{Client: dispatch.Client{Group: g.Name}, Rules: g.LiteRules(), Max: int(c.Cmd.Int("topK", topMax))}
	s.report(c, g.LiteParent(), broker, q, func(t *topology.Topic, r *dispatch.Report) object {
		info := object{"group": g.Name, "parentTopic": t.Name, "liteTopic": name, "totalLagCount": r.Lag,
			"earliestUnconsumedTimestamp": -1, "lagCountTopK": lags(r.Longest), "lagTimestampTopK": lags(r.Oldest)}
		if r.Lag > 0 {
			info["earliestUnconsumedTimestamp"] = r.Oldest[0].Waiting
		}
		if name != "" && len(r.Longest) > 0 {
			p := r.Longest[0]
			info["liteTopicOffsetWrapper"] = object{"brokerOffset": p.End, "consumerOffset": p.Low, "lastTimestamp": p.Last}
		}
		return info
	})
}

func lags(all []dispatch.Progress) []object {
	list := []object{}
	for _, p := range all {
		list = append(list, object{"liteTopic": p.Topic, "lagCount": p.Lag(), "earliestUnconsumedTimestamp": p.Waiting,
			"consumerOffset": p.Low})
	}
	return list
}
