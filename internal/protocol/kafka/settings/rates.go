package settings

import (
	"slices"
	"strings"
)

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
