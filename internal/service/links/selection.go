package links

import (
	"path"
	"slices"

	"trine/internal/core"
)

// Limits of a selection.
const (
	patternsMax     = 1000
	patternBytesMax = 300
)

// Selection is the part of a cluster that a link covers. Patterns have the syntax of path.Match.
type Selection struct {
	Topics []string `json:"topics,omitempty"` // a prefix such as kafka/ limits a pattern to one protocol
	Queues []string `json:"queues,omitempty"`
	VHost  string   `json:"vhost,omitempty"` // of Queues; empty for any
}

// Selection returns what the link is to cover.
func (s Spec) Selection() Selection { return Selection{s.Topics, s.Queues, s.VHost} }

// All reports whether the selection has no patterns, and therefore selects everything.
func (s Selection) All() bool { return len(s.Topics)+len(s.Queues) == 0 }

// HasTopic reports whether a topic of a protocol, such as "kafka", is selected.
func (s Selection) HasTopic(protocol, name string) bool {
	return s.All() || matchesAny(s.Topics, name) || matchesAny(s.Topics, protocol+"/"+name)
}

// HasQueue reports whether a queue is selected.
func (s Selection) HasQueue(vhost, name string) bool {
	return (s.VHost == "" || s.VHost == vhost) && (s.All() || matchesAny(s.Queues, name))
}

func matchesAny(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		ok, _ := path.Match(pattern, name) // Check has refused malformed patterns
		return ok
	})
}

// Check refuses malformed patterns.
func (s Selection) Check() error {
	patterns := slices.Concat(s.Topics, s.Queues)
	if len(patterns) > patternsMax {
		return Errorf(core.Invalid, "too many patterns: %d (maximum %d)", len(patterns), patternsMax)
	}
	for _, p := range patterns {
		if len(p) > patternBytesMax {
			return Errorf(core.Invalid, "pattern %.40q is too long: %d bytes (maximum %d)", p, len(p), patternBytesMax)
		}
		if _, err := path.Match(p, ""); err != nil || p == "" {
			return Errorf(core.Invalid, "malformed pattern %q (* matches any characters, ? matches one)", p)
		}
	}
	return nil
}

// Strings describes the selection for Status.Selection.
func (s Selection) Strings() (all []string) {
	if s.All() && s.VHost != "" {
		return []string{"virtual host " + s.VHost}
	}
	for _, t := range s.Topics {
		all = append(all, "topic "+t)
	}
	for _, q := range s.Queues {
		if s.VHost != "" {
			q += " in virtual host " + s.VHost
		}
		all = append(all, "queue "+q)
	}
	return all
}
