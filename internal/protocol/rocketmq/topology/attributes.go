package topology

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
)

// AlterAttributes returns the attributes of a topic or group after a change: "+name" or "name" sets one, and "-name" removes it.
func AlterAttributes(current, change map[string]string) map[string]string {
	next := map[string]string{}
	maps.Copy(next, current)
	for k, v := range change {
		name := strings.TrimLeft(k, "+-")
		if strings.HasPrefix(k, "-") {
			delete(next, name)
			continue
		}
		next[name] = v
	}
	return next
}

// AttributeRule limits an attribute to a range of numbers, or to some words. The zero value accepts anything.
type AttributeRule struct {
	Min, Max, Default int64
	Words             []string
}

// TopicAttributes are the attributes that a topic can have.
var TopicAttributes = map[string]AttributeRule{"queue.type": {}, "message.type": {},
	AttributeCleanup:    {Words: []string{"DELETE", "COMPACTION"}},
	AttributeReserve:    {Min: -1, Max: math.MaxInt64},
	AttributeRemote:     {Words: []string{"true", "false", "delete"}},
	AttributeLocalMs:    {Min: -1, Max: math.MaxInt64},
	AttributeLocalBytes: {Min: -1, Max: math.MaxInt64},
	LiteExpiration:      {Min: -1, Max: 30 * 24 * 60}}

// CheckAttributes returns an error if a change has an unknown attribute or an invalid value.
func CheckAttributes(known map[string]AttributeRule, change map[string]string) error {
	for k, v := range change {
		name := strings.TrimLeft(k, "+-")
		a, ok := known[name]
		n, err := strconv.ParseInt(v, 10, 64)
		switch {
		case !ok:
			return fmt.Errorf("unsupported key: %s", name)
		case strings.HasPrefix(k, "-"):
		case a.Words != nil && !slices.ContainsFunc(a.Words, func(w string) bool { return strings.EqualFold(w, v) }):
			return fmt.Errorf("%s=%s: must be %s", name, v, strings.Join(a.Words, " or "))
		case a.Max == 0 || err == nil && n >= a.Min && n <= a.Max:
		case a.Max == math.MaxInt64:
			return fmt.Errorf("%s=%s: must be an integer of at least %d", name, v, a.Min)
		default:
			return fmt.Errorf("%s=%s: must be an integer from %d to %d", name, v, a.Min, a.Max)
		}
	}
	return nil
}
