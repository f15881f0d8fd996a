package monitor

import (
	"fmt"
	"slices"
)

// Warning is a condition of a protocol that needs attention, but does not change the cluster's status.
type Warning struct{ Kind, Text string }

// WarningReporter is a Source whose protocol has such conditions.
type WarningReporter interface {
	// Warnings returns the current ones. It is called for every status request, and must not block.
	Warnings() []Warning
}

// ProtocolWarnings returns the warnings that the protocols of this node report.
func (s *Survey) ProtocolWarnings() (all []Warning) {
	for _, source := range s.sources {
		if r, ok := source.(WarningReporter); ok {
			all = append(all, r.Warnings()...)
		}
	}
	return slices.Concat(all, s.inspected(), s.unusedGroups())
}

// unusedGroupsMax is the number of groups without members on one node from which the status reports them. By default, their
// offsets can stay in memory forever.
const unusedGroupsMax = 10_000

// unusedGroups returns a warning if this node has too many groups without members.
func (s *Survey) unusedGroups() []Warning {
	s.commits.mu.Lock()
	defer s.commits.mu.Unlock()
	unused, example := 0, ""
	for i := range s.commits.last {
		if g := &s.commits.last[i]; len(g.Members) == 0 {
			unused, example = unused+1, g.Name
		}
	}
	if unused < unusedGroupsMax {
		return nil
	}
	return []Warning{{Kind: "unused_groups", Text: fmt.Sprintf("this node keeps the offsets of %d consumer groups without members, "+
		"such as %q; remove them with trine group delete NAME, or for Kafka set offsets.retention.minutes", unused, example)}}
}
