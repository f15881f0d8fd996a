package standby

import (
	"testing"

	"trine/internal/core"
)

func TestLinkSelectsOnlySharedStreamsAndDocuments(t *testing.T) {
	c := newScriptedCluster(t, State{Phase: Primary})
	owner := core.Owner{Node: 1}
	for _, name := range []string{"a", "state", "local", LostPrefix + "a", "owned", "metadata"} {
		c.create(name, core.RoleOwn)
	}
	c.streams["owned"].Owner, c.streams["metadata"].ID = owner, core.CatalogStream
	for _, key := range []string{"user", "late", "local", "cluster/node"} {
		c.write(key, "1")
	}
	c.apply(core.Change{Key: "owned", Value: []byte("1"), Owner: owner})
	expectList(t, "full listing", changesIn(c.pollAfter(nil)), "stream a", "stream state", "late=1", "user=1", "end 0", "end 0")
	expectEqual(t, "class of a missing stream", classOf(c, nil), NotCopied)
}

// A standby stores the origin, and would replace its copy if a later release computed another one.
func TestOriginOfAStreamIsStable(t *testing.T) {
	w := &Worker{cluster: 7}
	expectEqual(t, "own stream", w.originOf(&core.Stream{ID: 2}), 0x3c6ef372fe94f831)
	expectEqual(t, "copy", w.originOf(&core.Stream{ID: 2, Definition: core.Definition{Origin: 5}}), 5)
}

func TestClusterSizeCountsOnlyNodesThatStoreReplicas(t *testing.T) {
	nodes := []core.NodeInfo{{Rack: "a"}, {Rack: "a"}, {Rack: "b"}, {Rack: "c", Witness: true}, {Rack: "d", Removed: true}}
	expectEqual(t, "size", sizeOf(nodes), clusterSize{nodes: 3, zones: 2})
}
