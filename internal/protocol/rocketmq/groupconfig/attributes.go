package groupconfig

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"trine/internal/protocol/rocketmq/lite/dispatch"
	"trine/internal/protocol/rocketmq/topology"
)

// The attributes of consumer groups that have an effect here.
const (
	priorityFactor     = "priority.factor"
	liteParent         = "lite.bind.topic"
	liteModel          = "lite.sub.model"
	liteWildcard       = "lite.sub.wildcard"
	liteQuota          = "lite.sub.client.quota"
	resetOnEviction    = "lite.sub.reset.offset.exclusive"
	resetOnUnsubscribe = "lite.sub.reset.offset.unsubscribe"
)

// LiteQuotaMax is the highest quota that takes effect: a client's whole list must fit into one core.Question.
const LiteQuotaMax = 15_000

// Attributes are the attributes that a group can have.
var Attributes = map[string]topology.AttributeRule{
	priorityFactor:                  {Max: 100, Default: 100},
	liteParent:                      {},
	liteModel:                       {Words: []string{"Shared", "Exclusive"}},
	liteWildcard:                    {},
	liteQuota:                       {Min: -1, Max: math.MaxInt64, Default: 2000},
	resetOnEviction:                 {Words: []string{"true", "false"}},
	resetOnUnsubscribe:              {Words: []string{"true", "false"}},
	"lite.sub.client.max.event.cnt": {Min: 10, Max: math.MaxInt64},
}

// number returns an attribute's, or its default.
func (g *Group) number(name string) int64 {
	if n, err := strconv.ParseInt(g.Attributes[name], 10, 64); err == nil {
		return n
	}
	return Attributes[name].Default
}

// PriorityFactor returns which percentage of the group's requests for messages goes by priority.
func (g *Group) PriorityFactor() int { return int(g.number(priorityFactor)) }

// LiteParent returns the topic whose lite topics the group reads, or "".
func (g *Group) LiteParent() string { return g.Attributes[liteParent] }

// LiteRules returns how it reads them.
func (g *Group) LiteRules() dispatch.Rules {
	is := func(name, word string) bool { return strings.EqualFold(g.Attributes[name], word) }
	r := dispatch.Rules{Exclusive: is(liteModel, "Exclusive"), ResetOnEviction: is(resetOnEviction, "true"),
		ResetOnUnsubscribe: is(resetOnUnsubscribe, "true"), Quota: int(min(g.number(liteQuota), LiteQuotaMax))}
	_, r.Wildcard = g.Attributes[liteWildcard]
	return r
}

// BoundTo returns the groups that read a topic's lite topics, in order.
func (gs *Store) BoundTo(topic string) (names []string) {
	gs.mu.RLock()
	defer gs.mu.RUnlock()
	for name, g := range gs.at {
		if g.LiteParent() == topic {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
