package proxy

import (
	"slices"
	"strings"

	"trine/internal/protocol/rocketmq/proxy/v2"
)

// RocketMQ's proxy ignores the namespace of a topic or group, whereas remoting clients prefix names with "NAMESPACE%".
// Both work here: the prefixed name is used if it exists, and the plain name otherwise.

// prefixed returns the name of a topic or group with its namespace, if it has one.
func prefixed(r *v2.Resource) string {
	if ns := r.GetResourceNamespace(); ns != "" {
		return ns + "%" + r.GetName()
	}
	return r.GetName()
}

// topicName returns the name under which the broker knows a topic.
func (s *Server) topicName(topic *v2.Resource) string {
	if name := prefixed(topic); topic.GetResourceNamespace() != "" && s.gateway.KnownTopic(name) != nil {
		return name
	}
	return topic.GetName()
}

// groupName returns the name under which the broker knows a consumer group. A new group is created in the namespace
// if one of its topics is there, so that it stays apart from the groups of other namespaces.
func (s *Server) groupName(group *v2.Resource, topics ...*v2.Resource) string {
	if group.GetResourceNamespace() == "" || group.GetName() == "" {
		return group.GetName()
	}
	inNamespace := func(topic *v2.Resource) bool { return s.topicName(topic) != topic.GetName() }
	if name := prefixed(group); s.gateway.HasGroup(name) || !s.gateway.HasGroup(group.Name) && slices.ContainsFunc(topics, inNamespace) {
		return name
	}
	return group.Name
}

// names returns the broker's names for the group and the topic of a consumer's call.
func (s *Server) names(group, topic *v2.Resource) (groupName, topicName string) {
	return s.groupName(group, topic), s.topicName(topic)
}

// subscriberGroup returns the broker's name for the group in a consumer's settings.
func (s *Server) subscriberGroup(sub *v2.Subscription) string {
	return s.groupName(sub.GetGroup(), subscribedTopics(sub)...)
}

func subscribedTopics(sub *v2.Subscription) (topics []*v2.Resource) {
	for _, entry := range sub.GetSubscriptions() {
		topics = append(topics, entry.GetTopic())
	}
	return topics
}

// resource splits a broker's name into namespace and name. The broker's own topics begin with "%" and have no namespace.
func resource(name string) *v2.Resource {
	if ns, rest, in := strings.Cut(name, "%"); in && ns != "" {
		return &v2.Resource{ResourceNamespace: ns, Name: rest}
	}
	return &v2.Resource{Name: name}
}

// publishedAs returns a topic as the producer's settings name it.
func (c *client) publishedAs(topic string) *v2.Resource {
	for _, r := range c.currentSettings().GetPublishing().GetTopics() {
		if c.s.topicName(r) == topic {
			return r
		}
	}
	return resource(topic)
}
