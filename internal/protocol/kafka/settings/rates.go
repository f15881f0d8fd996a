package settings

import (
	"maps"
	"slices"
	"strings"
)

// The topic settings that list throttled replicas.
const (
	followerReplicas = "follower.replication.throttled.replicas"
	leaderReplicas   = "leader.replication.throttled.replicas"
)

// EqualExceptThrottles reports whether two sets of topic settings differ at most in their lists of throttled replicas.
// Every topic must accept such a change, because kafka-reassign-partitions makes it for all topics that are moving, even
// if they are not in its plan.
func EqualExceptThrottles(a, b map[string]string) bool {
	a, b = maps.Clone(a), maps.Clone(b)
	for _, name := range []string{followerReplicas, leaderReplicas} {
		delete(a, name)
		delete(b, name)
	}
	return maps.Equal(a, b)
}

// ReplicationRates are the throttled replication rates that a node was started with, by their names in Kafka. Rates that
// an admin client sets take precedence.
type ReplicationRates map[string]string

// Names returns the names that Has accepts.
func (ReplicationRates) Names() []string { return []string{FollowerRate, LeaderRate} }

// Has reports whether a setting is one of the rates.
func (r ReplicationRates) Has(name string) bool { return slices.Contains(r.Names(), name) }

// Set changes one of the rates.
func (r *ReplicationRates) Set(name, value string) error {
	if _, err := FindBroker(name).parse(name, value); err != nil {
		return err
	}
	if *r == nil {
		*r = ReplicationRates{}
	}
	(*r)[name] = strings.TrimSpace(value)
	return nil
}
