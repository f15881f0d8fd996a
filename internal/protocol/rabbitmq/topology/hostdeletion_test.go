package topology

import (
	"maps"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/interop"
)

func TestEveryPrefixIsRemovedWithItsVirtualHostOrHasAnotherParent(t *testing.T) {
	otherParents := map[string]string{
		vhostPrefix:            "RemoveHost deletes it first",
		limitPrefix:            "RemoveHost deletes it first",
		globalPrefix:           "the cluster",
		CountPrefix:            "a node's process",
		"amqp/sac/":            "the consumers of a stream",
		"amqp/mqtt/sessions/":  "the cluster; MQTT revokes the sessions of a deleted virtual host",
		"amqp/mqtt/shared/":    "the sessions that are members",
		"amqp/mqtt/evictions/": "a node's process",
		"amqp/mqtt/nodes/":     "a node's process",
	}
	rules := interop.AMQP.Standby
	prefixes := slices.AppendSeq(slices.Collect(maps.Keys(rules.Streams)), maps.Keys(rules.Documents))
	if len(prefixes) < len(otherParents) {
		t.Fatalf("found only the prefixes %q", prefixes)
	}
	for _, prefix := range prefixes {
		if otherParents[prefix] == "" && !slices.Contains(slices.Concat(hostSettings, hostStreams, hostDocuments), prefix) {
			t.Errorf("nothing removes %s when its virtual host is deleted", prefix)
		}
	}
}

func TestVirtualHostWithAnotherIDCountsAsDeleted(t *testing.T) {
	v := NewView()
	for i, step := range []struct {
		id   string
		gone bool
	}{{"", false}, {"a", true}, {"a", false}, {"b", true}, {"", false}} { // an earlier release drops the ID in an update
		change := PutHost("v", HostDoc{ID: step.id})
		if _, gone := v.Documents([]core.Document{{Key: change.Key, Value: change.Value}}); (len(gone) > 0) != step.gone {
			t.Errorf("step %d: deleted %q, want a deletion: %v", i, gone, step.gone)
		}
	}
}
