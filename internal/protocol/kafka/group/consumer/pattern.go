package consumer

import (
	"maps"
	"slices"

	"trine/internal/core"
)

// How often the group looks for topics that its patterns match: soon after topics came or went, and now and then
// for the sake of changed permissions.
const (
	soonest core.Time = 5 * core.Second
	latest  core.Time = 600 * core.Second
)

func sorted[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// uses reports whether a member subscribes by a pattern.
func (g *Group) uses(pattern string) bool {
	for _, m := range g.members {
		if m.described && m.Pattern == pattern {
			return true
		}
	}
	return false
}

func (g *Group) unusedPatterns() (unused []string) {
	for _, p := range sorted(g.patterns) {
		if !g.uses(p) {
			unused = append(unused, p)
		}
	}
	return unused
}

// Unresolved returns the group's patterns if it is time to see what they match. Somebody else does that, since
// there may be many topics, and calls Resolved with the result, or Unasked.
func (g *Group) Unresolved(w *World) []string {
	if g.asking {
		return nil
	}
	all := map[string]struct{}{}
	fresh := false
	for _, m := range g.members {
		if m.described && m.Pattern != "" {
			all[m.Pattern] = struct{}{}
			_, resolved := g.patterns[m.Pattern]
			fresh = fresh || !resolved
		}
	}
	since := w.Now.Mono - g.asked
	if len(all) == 0 || !fresh && (since < soonest || w.Topics.Version() == g.told && since < latest) {
		return nil
	}
	g.asking, g.asked = true, w.Now.Mono
	return sorted(all)
}

// Unasked says that Unresolved has no answer: it will return the patterns again.
func (g *Group) Unasked() { g.asking, g.asked = false, 0 }

// Resolved takes in which topics the patterns match, of those that there were at a version.
func (c *Change) Resolved(matches map[string][]string, version uint64) {
	c.base.asking, c.base.told = false, version
	changed := false
	for _, p := range sorted(matches) {
		if !c.g.uses(p) {
			continue
		}
		topics := ordered(matches[p])
		old, known := c.g.patterns[p]
		if known && slices.Equal(old.Topics, topics) {
			continue
		}
		c.put(aboutPattern, p, patternValue(&Pattern{topics, int64(version), c.w.Now.Wall}))
		changed = changed || len(old.Topics)+len(topics) > 0
	}
	if changed {
		v := c.view()
		c.put(aboutEpoch, "", epochValue(c.g.kind, c.g.epoch+1, v.hash()))
	}
}
