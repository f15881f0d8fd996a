package groupconfig

import (
	"maps"
	"net/url"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/wire"
)

// A document "rocket/forbidden/GROUP/TOPIC" forbids a consumer group to read a topic.
const forbiddenPrefix = "rocket/forbidden/"

// ForbiddenKey returns the key of that document.
func ForbiddenKey(group, topic string) string {
	return forbiddenPrefix + url.PathEscape(group) + "/" + url.PathEscape(topic)
}

// ReadRefusal returns RocketMQ's error text if a group may not read a topic, and "" otherwise.
func (gs *Store) ReadRefusal(group, topic string) string {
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

func (gs *Store) forbiddenChanged(d *core.Document) {
	key, ok := strings.CutPrefix(d.Key, forbiddenPrefix)
	if !ok {
		return
	}
	group, topic, _ := strings.Cut(key, "/")
	group, _ = url.PathUnescape(group) // ForbiddenKey has escaped both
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

// ForbiddenTable returns the forbidden permission bits by group and topic.
func (gs *Store) ForbiddenTable() map[string]map[string]int {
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

// Forbid returns the change that forbids a group to read a topic, or that allows it again.
func Forbid(group, topic string, forbidden bool) core.Change {
	c := core.Change{Key: ForbiddenKey(group, topic)}
	if forbidden {
		c.Value = []byte("{}")
	}
	return c
}

// Forbidden returns the topics that a group must not read, sorted.
func (gs *Store) Forbidden(group string) []string {
	gs.mu.RLock()
	defer gs.mu.RUnlock()
	return slices.Sorted(maps.Keys(gs.forbidden[group]))
}
