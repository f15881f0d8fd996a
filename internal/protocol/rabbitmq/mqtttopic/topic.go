package mqtttopic

import (
	"strings"
	"unicode/utf8"
)

// MaxStringSize is the size of the longest string that a packet can contain.
const MaxStringSize = 1<<16 - 1

// SharedPrefix starts the filter of a shared subscription.
const SharedPrefix = "$share/"

// ValidString reports whether s can be sent as a string: it is UTF-8, has no NUL, and fits in [MaxStringSize].
func ValidString(s string) bool {
	return len(s) <= MaxStringSize && utf8.ValidString(s) && strings.IndexByte(s, 0) < 0
}

// ValidTopic reports whether topic is a valid string that is not empty and has no wildcards.
func ValidTopic(topic string) bool { return topic != "" && !HasWildcard(topic) && ValidString(topic) }

// HasWildcard reports whether filter contains + or #.
func HasWildcard(filter string) bool {
	return strings.IndexByte(filter, '+') >= 0 || strings.IndexByte(filter, '#') >= 0
}

// ValidFilter reports whether filter is a valid string that is not empty, in which each wildcard is a whole level,
// and # is the last level. A shared subscription also needs a group name without wildcards, and a filter after it.
func ValidFilter(filter string) bool {
	group, rest, shared := SplitShared(filter)
	if rest == "" || shared && (group == "" || HasWildcard(group)) || !ValidString(filter) {
		return false
	}
	for more := true; more; {
		var level string
		level, rest, more = strings.Cut(rest, "/")
		if len(level) > 1 && HasWildcard(level) || level == "#" && more {
			return false
		}
	}
	return true
}

// SplitShared splits "$share/group/filter" into the group and the filter. It returns any other filter unchanged,
// with shared set to false.
func SplitShared(filter string) (group, rest string, shared bool) {
	if rest, shared = strings.CutPrefix(filter, SharedPrefix); shared {
		group, rest, _ = strings.Cut(rest, "/")
	}
	return group, rest, shared
}

// Match reports whether a valid filter, without the prefix of a shared subscription, matches topic.
// A wildcard in the first level does not match a topic that starts with $.
func Match(filter, topic string) bool {
	if strings.HasPrefix(topic, "$") && !strings.HasPrefix(filter, "$") {
		return false
	}
	for {
		want, filterRest, filterContinues := strings.Cut(filter, "/")
		if want == "#" {
			return true
		}
		level, topicRest, topicContinues := strings.Cut(topic, "/")
		switch {
		case want != "+" && want != level:
			return false
		case !topicContinues:
			return !filterContinues || filterRest == "#" // a/# also matches a.
		case !filterContinues:
			return false
		}
		filter, topic = filterRest, topicRest
	}
}
