package links

import (
	"strings"

	"trine/internal/core"
)

// linksMax limits the links of a cluster.
const linksMax = 32

// checkCoexistence returns an error if a new link cannot be added to the existing ones.
func checkCoexistence(link Link, existing []Link) error {
	for _, other := range existing {
		if other.Name == link.Name {
			return Errorf(core.Exist, "link %q already exists", link.Name)
		}
	}
	for _, other := range existing {
		switch {
		case other.Kind == Standby:
			return Errorf(core.Conflict, "this cluster has the standby link %q, which must be its only link", other.Name)
		case link.Kind == Standby:
			return Errorf(core.Conflict, "a standby link must be a cluster's only link; delete link %q first", other.Name)
		case other.Kind == link.Kind && overlap(link.Selection, other.Selection):
			return Errorf(core.Conflict, "the selection overlaps with that of link %q; "+
				"use --topic, --queue or --vhost so that no name can match both links", other.Name)
		}
	}
	if len(existing) >= linksMax {
		return Errorf(core.Conflict, "a cluster can have at most %d links", linksMax)
	}
	return nil
}

// overlap reports whether two selections for the same protocol could contain the same topic or queue.
func overlap(a, b Selection) bool {
	if a.VHost != "" && b.VHost != "" && a.VHost != b.VHost {
		return false
	}
	return a.All() || b.All() || anyIntersect(a.Queues, b.Queues, "") || anyIntersect(a.Topics, b.Topics, "kafka/")
}

func anyIntersect(as, bs []string, optionalPrefix string) bool {
	parse := func(patterns []string) (all [][]rune) {
		for _, p := range patterns {
			all = append(all, parsePattern(strings.TrimPrefix(p, optionalPrefix)))
			if protocol, rest, ok := strings.Cut(p, "/"); ok && optionalPrefix != "" && protocol+"/" != optionalPrefix {
				all = append(all, parsePattern(rest)) // the protocol may be a pattern too
			}
		}
		return all
	}
	others := parse(bs)
	for _, a := range parse(as) {
		for _, b := range others {
			if intersect(a, b) {
				return true
			}
		}
	}
	return false
}

// Wildcards in the result of parsePattern.
const (
	anyRune rune = -1 - iota
	anyRunes
)

// parsePattern splits a valid pattern into characters and wildcards. A character class counts as any character, so
// two patterns may be reported to intersect although they do not, but never the reverse.
func parsePattern(pattern string) (parts []rune) {
	escaped, inClass := false, false
	for _, r := range pattern {
		switch {
		case escaped:
			if escaped = false; !inClass {
				parts = append(parts, r)
			}
		case r == '\\':
			escaped = true
		case inClass:
			inClass = r != ']'
		case r == '[' || r == '?':
			parts, inClass = append(parts, anyRune), r == '['
		case r == '*':
			parts = append(parts, anyRunes)
		default:
			parts = append(parts, r)
		}
	}
	return parts
}

// intersect reports whether some name matches both patterns.
func intersect(a, b []rune) bool {
	compatible := func(x, y rune) bool {
		return x != anyRunes && y != anyRunes && (x == y || x == anyRune || y == anyRune)
	}
	for len(a) > 0 && len(b) > 0 && compatible(a[0], b[0]) {
		a, b = a[1:], b[1:]
	}
	if len(a) > 0 && len(b) > 0 && a[0] != anyRunes && b[0] != anyRunes {
		return false // the common case, which needs no table
	}
	// After row i, reached[j] reports whether a[:i] and b[:j] can consume the same text.
	reached, previous := make([]bool, len(b)+1), make([]bool, len(b)+1)
	star := func(p []rune, i int) bool { return i < len(p) && p[i] == anyRunes }
	for i := range len(a) + 1 {
		reached, previous = previous, reached
		for j := range len(b) + 1 {
			reached[j] = i == 0 && j == 0 ||
				i > 0 && previous[j] && (star(a, i-1) || star(b, j)) ||
				j > 0 && reached[j-1] && (star(b, j-1) || star(a, i)) ||
				i > 0 && j > 0 && previous[j-1] && compatible(a[i-1], b[j-1])
		}
	}
	return reached[len(b)]
}
