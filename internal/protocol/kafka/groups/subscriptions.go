package groups

import (
	"regexp"
	"strings"

	"trine/internal/protocol/kafka/group"
	"trine/internal/protocol/kafka/group/assign"
	"trine/internal/protocol/kafka/group/consumer"
	"trine/internal/protocol/kafka/topics"
)

// topicView is what a coordinator needs to assign partitions to the members of a group.
type topicView struct{ registry *topics.Registry }

func (v topicView) Topic(name string) (assign.Topic, bool) {
	t := v.registry.Get(name)
	if t == nil {
		return assign.Topic{}, false
	}
	return assign.Topic{ID: t.ID, Partitions: int32(len(t.Partitions))}, true
}

func (v topicView) Name(id [16]byte) (string, bool) {
	t := v.registry.GetByID(id)
	return t.NameOr(""), t != nil
}

func (v topicView) Version() uint64 { return v.registry.Version() }

// matchPatterns returns the topics for subscriptions by regular expression. It may be slow.
func (s *Service) matchPatterns(q group.Resolve) group.Resolved {
	found := group.Resolved{Matches: map[string][]string{}, Version: s.Topics.Version()}
	compiled := make([]*regexp.Regexp, len(q.Patterns))
	for i, pattern := range q.Patterns {
		compiled[i], _ = consumer.Compile(pattern) // an invalid pattern matches nothing
		found.Matches[pattern] = nil
	}
	for _, t := range s.Topics.All() {
		for i, pattern := range q.Patterns {
			// A group that subscribes to everything would otherwise read its own commits, and commit forever.
			eligible := !t.Internal() || strings.Contains(pattern, "__")
			if compiled[i] != nil && eligible && compiled[i].MatchString(t.Name) && (q.Sees == nil || q.Sees(t.Name)) {
				found.Matches[pattern] = append(found.Matches[pattern], t.Name)
			}
		}
	}
	return found
}
