package admin

import (
	"net/url"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

// A document "rocket/forbidden/GROUP/TOPIC" forbids a consumer group to read a topic.
const forbiddenPrefix = "rocket/forbidden/"

func forbiddenKey(group, topic string) string {
	return forbiddenPrefix + url.PathEscape(group) + "/" + url.PathEscape(topic)
}

// ReadRefusal returns RocketMQ's error text if a group may not read a topic, and "" otherwise.
func (gs *Groups) ReadRefusal(group, topic string) string {
	gs.mu.RLock()
	defer gs.mu.RUnlock()
	if g := gs.at[group]; g != nil && !g.Consume {
		return "subscription group no permission, " + group
	}
	if gs.forbidden[group][topic] {
		return "the consumer group[" + group + "] is forbidden for topic[" + topic + "]"
	}
	return ""
}

func (gs *Groups) forbiddenChanged(d *core.Document) {
	key, ok := strings.CutPrefix(d.Key, forbiddenPrefix)
	if !ok {
		return
	}
	group, topic, _ := strings.Cut(key, "/")
	group, _ = url.PathUnescape(group) // forbiddenKey has escaped both
	topic, _ = url.PathUnescape(topic)
	gs.mu.Lock()
	defer gs.mu.Unlock()
	switch topics := gs.forbidden[group]; {
	case d.Value == nil:
		delete(topics, topic)
		if len(topics) == 0 {
			delete(gs.forbidden, group)
		}
	case topics == nil:
		gs.forbidden[group] = map[string]bool{topic: true}
	default:
		topics[topic] = true
	}
}

// forbiddenTable returns the forbidden permission bits by group and topic.
func (gs *Groups) forbiddenTable() map[string]map[string]int {
	gs.mu.RLock()
	defer gs.mu.RUnlock()
	table := map[string]map[string]int{}
	for group, topics := range gs.forbidden {
		table[group] = map[string]int{}
		for topic := range topics {
			table[group][topic] = wire.PermRead
		}
	}
	return table
}

// groupForbidden handles code 353. It sets whether a group may read a topic, or only reports that if the request has no
// field readable. As in RocketMQ, neither has to exist.
func (s *Service) groupForbidden(c *remoting.Conn, _ string, _ core.Now) {
	group, topic, cluster := c.Cmd.Str("group"), c.Cmd.Str("topic"), s.core.Cluster()
	if !topology.NamesGroup([]byte(group)) || topology.WrongName(topic) != "" {
		c.Fail(wire.InvalidParameter, "invalid group or topic name")
		return
	}
	a, key := c.Ask(), forbiddenKey(group, topic)
	reply := func(readable bool, err error) {
		if err != nil {
			c.Finish(a, err)
			return
		}
		body := wire.Encode(map[string]any{"group": group, "topic": topic, "readable": readable})
		c.Locked(func(core.Now) { c.ReplyTo(a, body) })
	}
	switch {
	case c.Cmd.Str("readable") == "":
		cluster.Sync(func(err error) {
			_, forbidden := cluster.Get(key)
			reply(!forbidden, err)
		})
	case c.Cmd.Bool("readable"):
		front.UpdateOnLoop(cluster, front.Applying(core.Change{Key: key}), func(err error) { reply(true, err) })
	default:
		front.UpdateOnLoop(cluster, front.Applying(core.Change{Key: key, Value: []byte("{}")}), func(err error) { reply(false, err) })
	}
}
