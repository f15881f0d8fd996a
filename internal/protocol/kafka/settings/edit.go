package settings

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Edited gives what a resource was told, with a client's changes made to it.
func Edited(told map[string]string, edits []kmsg.IncrementalAlterConfigsRequestResourceConfig,
	broker bool) (map[string]string, error) {
	if told == nil {
		told = map[string]string{}
	}
	seen := map[string]bool{}
	for i := range edits {
		e := &edits[i]
		if seen[e.Name] {
			return nil, errTwice
		}
		seen[e.Name] = true
		if e.Value == nil && e.Op != kmsg.IncrementalAlterConfigOpDelete {
			return nil, badRequest("Null value not supported for : %s", e.Name)
		}
		switch e.Op {
		case kmsg.IncrementalAlterConfigOpDelete:
			delete(told, e.Name)
		case kmsg.IncrementalAlterConfigOpSet:
			told[e.Name] = *e.Value
		case kmsg.IncrementalAlterConfigOpAppend, kmsg.IncrementalAlterConfigOpSubtract:
			list, ok := listDefault(e.Name, broker)
			if !ok {
				return nil, refuse("Can't %s to key %s because its type is not LIST.", opNames[e.Op], e.Name)
			}
			if old, own := told[e.Name]; own {
				list = old
			}
			if e.Op == kmsg.IncrementalAlterConfigOpAppend {
				told[e.Name] = added(list, *e.Value)
				if size := len(told[e.Name]); size > valueBytesMax {
					return nil, refuse("The value of %s would have %d bytes (maximum %d).", e.Name, size, valueBytesMax)
				}
			} else {
				told[e.Name] = removed(list, *e.Value)
			}
		default:
			return nil, badRequest("Unknown operations type %d", e.Op)
		}
	}
	return told, nil
}

var opNames = map[kmsg.IncrementalAlterConfigOp]string{kmsg.IncrementalAlterConfigOpAppend: "APPEND",
	kmsg.IncrementalAlterConfigOpSubtract: "SUBTRACT"}

var errTwice = badRequest("Error due to duplicate config keys")

// Replaced gives what takes the place of all that a resource was told.
func Replaced(by []kmsg.AlterConfigsRequestResourceConfig) (map[string]string, error) {
	told := map[string]string{}
	for _, s := range by {
		if s.Value == nil {
			return nil, badRequest("Null value not supported for : %s", s.Name)
		}
		told[s.Name] = *s.Value
	}
	if len(told) < len(by) {
		return nil, errTwice
	}
	return told, nil
}

// added gives a list with more items, each once.
func added(list, more string) string {
	has := items(list)
	for _, item := range items(more) {
		if !slices.Contains(has, item) {
			has = append(has, item)
		}
	}
	return strings.Join(has, ",")
}

// removed gives a list without some of its items.
func removed(list, less string) string {
	gone := items(less)
	return strings.Join(slices.DeleteFunc(items(list), func(item string) bool {
		return slices.Contains(gone, item)
	}), ",")
}

// listDefault gives the default of a setting that is a list; false where there is none.
func listDefault(name string, broker bool) (string, bool) {
	if broker {
		s := FindBroker(name)
		if s == nil || s.kind != List {
			return "", false
		}
		return s.def, true
	}
	s := FindTopic(name)
	if s == nil || s.kind != List {
		return "", false
	}
	return s.def, true
}
