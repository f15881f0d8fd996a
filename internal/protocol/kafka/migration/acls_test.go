package migration

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/acl"
)

// writeACL returns a binding for writing to a topic, or to a prefix that ends in "-".
func writeACL(permission kmsg.ACLPermissionType, principal, topic string) binding {
	b := fenceOf(topic)
	if b.permission, b.principal = permission, principal; strings.HasSuffix(topic, "-") {
		b.pattern = kmsg.ACLResourcePatternTypePrefixed
	}
	return b
}

func TestCopiedACLsNeverWidenAccess(t *testing.T) {
	allow := func(topic string) binding { return writeACL(kmsg.ACLPermissionTypeAllow, "User:app", topic) }
	deny := func(topic string) binding { return writeACL(kmsg.ACLPermissionTypeDeny, "User:app", topic) }
	alterCluster := binding{kmsg.ACLResourceTypeCluster, "kafka-cluster", kmsg.ACLResourcePatternTypeLiteral, "User:app",
		wildcard, kmsg.ACLOperationAlter, kmsg.ACLPermissionTypeAllow}
	allGroups := allow("*")
	allGroups.resource = kmsg.ACLResourceTypeGroup
	topics := map[string]topicState{"a-1": {Phase: following}, "a-2": {Phase: holding, Fence: true}, "a-3": {Phase: moved, Fence: true}}
	for name, c := range map[string]struct {
		selection    bool
		source, want []binding
		warnings     int
	}{
		"prefix":                      {source: []binding{allow("a-")}, want: []binding{allow("a-")}},
		"prefix with a selection":     {selection: true, source: []binding{allow("a-"), deny("*")}, want: []binding{allow("a-1"), allow("a-2"), deny("a-1"), deny("a-2")}},
		"wildcard and an own topic":   {source: []binding{allow("*"), deny("*")}, want: []binding{allow("a-1"), allow("a-2"), deny("*")}},
		"own and moved topics":        {source: []binding{allow("own"), deny("own"), allow("a-3")}},
		"topic outside the selection": {selection: true, source: []binding{allow("b")}},
		"denial for a future topic":   {source: []binding{deny("a-9")}, want: []binding{deny("a-9")}},
		"fences":                      {source: []binding{fenceOf("a-1"), fenceOf("a-2"), fenceOf("a-3"), fenceOf("own")}, want: []binding{fenceOf("a-1")}},
		"all users":                   {source: []binding{writeACL(kmsg.ACLPermissionTypeAllow, allUsers, "a-1")}, warnings: 1},
		"all groups":                  {source: []binding{allGroups}, want: []binding{allGroups}, warnings: 1},
		"cluster":                     {source: []binding{alterCluster}, warnings: 1},
		"denial that cannot be copied": {warnings: 3, want: []binding{allow("a-2")},
			source: []binding{allow("a-"), allow("a-1"), allow("a-2"), writeACL(kmsg.ACLPermissionTypeDeny, "Group:interns", "a-1")}},
	} {
		t.Run(name, func(t *testing.T) {
			scope := aclScope{everything: !c.selection, topics: topics, own: []string{"own"}, copied: func(string) bool { return false },
				selects: func(topic string) bool { return !c.selection || strings.HasPrefix(topic, "a-") }}
			changes, _, warnings := scope.convert(c.source)
			var want []string
			for _, b := range c.want {
				creation := b.creation()
				change, _ := acl.Import(&creation)
				want = append(want, change.Key)
			}
			if slices.Sort(want); !slices.Equal(slices.Sorted(maps.Keys(changes)), want) || len(warnings) != c.warnings {
				t.Errorf("got %v and the warnings %q, want %v and %d warnings", changes, warnings, c.want, c.warnings)
			}
		})
	}
}
