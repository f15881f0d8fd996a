package mqtt

import (
	"testing"

	"trine/internal/core"
)

func TestRelayQueueAvoidsFullDisks(t *testing.T) {
	usable, full := core.NodeInfo{Alive: true}, core.NodeInfo{Alive: true, Cramped: true}
	for name, c := range map[string]struct {
		nodes         []core.NodeInfo // node 2 is the relay's own
		current, want core.NodeID
	}{
		"own disk has space":   {[]core.NodeInfo{usable, usable, usable}, 0, 2},
		"own disk is full":     {[]core.NodeInfo{usable, full, usable}, 2, 1},
		"stays where it works": {[]core.NodeInfo{usable, full, usable}, 3, 3},
		"returns":              {[]core.NodeInfo{usable, usable, usable}, 3, 2},
		"other disk fills":     {[]core.NodeInfo{full, full, usable}, 1, 3},
		"other node is silent": {[]core.NodeInfo{{Alive: true, Silent: true}, full, usable}, 1, 3},
		"no other candidate":   {[]core.NodeInfo{{Alive: true, Witness: true}, full, {Alive: true, Draining: true}}, 3, 2},
	} {
		for i := range c.nodes {
			c.nodes[i].Node = core.NodeID(i + 1)
		}
		if got := relayNode(c.nodes, 2, c.current); got != c.want {
			t.Errorf("%s: got node %d, want node %d", name, got, c.want)
		}
	}
}
