package auth

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"trine/internal/core"
)

// WithConditions returns changes that were derived from s, with the conditions that protect concurrent ones. They fail
// with core.Conflict if a user whom they store has changed since, or if the remaining administrator has.
func (g *Gate) WithConditions(s *Snapshot, changes []core.Change) []core.Change {
	changes = slices.Clone(changes)
	changed, demotes := map[string]bool{}, false
	for i, c := range changes {
		name, isUser := strings.CutPrefix(c.Key, userPrefix)
		if !isUser {
			continue
		}
		changed[name] = true
		var next account
		if json.Unmarshal(c.Value, &next) == nil { // a deletion needs no condition
			changes[i].Expect = s.userRevision(name)
		}
		demotes = demotes || s.users[name].activeAdministrator() && (!next.activeAdministrator() || !next.hasPassword())
	}
	if !demotes || g.cluster.Version() < core.LinksVersion { // earlier versions have no Change.Check
		return changes
	}
	remaining := ""
	for _, name := range slices.Sorted(maps.Keys(s.users)) {
		a := s.users[name]
		if a.activeAdministrator() && !changed[name] && !s.Blocked(Internal, name) && (remaining == "" || a.hasPassword()) {
			remaining = name
		}
	}
	if remaining == "" {
		return changes
	}
	return append(changes, core.Change{Key: userPrefix + remaining, Expect: s.userRevision(remaining), Check: true})
}

func (s *Snapshot) userRevision(name string) core.Revision {
	if a := s.users[name]; a != nil {
		return cmp.Or(a.revision, core.NoRevision)
	}
	if slices.Contains(s.tombstones, name) {
		return core.AnyRevision
	}
	return core.NoRevision
}
