//go:build full

package faults

import (
	"strings"
	"testing"
	"time"

	"trine/tests/support/nodes"
)

// modeTopics are named after their modes.
var modeTopics = []string{"in-sync", "majority"}

func TestPauseCausesElectionsOnlyIfItExceedsTheFailureTimeout(t *testing.T) {
	c := devWithDefaultTimeout(t, 3)
	cl := kafka(t, c.Addresses("9092", 0))
	for _, mode := range modeTopics {
		topic(t, cl, mode, mode)
	}
	// pause stops the leader of a topic for 3 s, and returns the leaderships that changed.
	pause := func(leaderOf string) (changed []string) {
		before := leaderships(c.Until(t, 1, c.Whole))
		for _, name := range modeTopics {
			produce(t, cl, name, lines(0, 1)) // An idle Raft group runs no election timer.
		}
		node := before[leaderOf].node
		c.Do(t, "pause", node)
		time.Sleep(3 * time.Second)
		c.Do(t, "resume", node)
		after := leaderships(c.Until(t, node%3+1, c.Whole))
		for name := range before {
			if before[name] != after[name] {
				changed = append(changed, name)
			}
		}
		return changed
	}
	c.SetFailureTimeout(t, 5*time.Second)
	for _, name := range modeTopics {
		if changed := pause(name); len(changed) > 0 {
			t.Errorf("at 5 s, a pause of the leader of %q caused elections: %v", name, changed)
		}
	}
	c.SetFailureTimeout(t, time.Second)
	if len(pause("majority")) == 0 {
		t.Error("at 1 s, a pause of 3 s caused no election")
	}
}

type leadership struct {
	node  int
	epoch int64
}

// leaderships returns the leaders of the metadata and of modeTopics.
func leaderships(s *nodes.Status) map[string]leadership {
	all := map[string]leadership{}
	for _, n := range s.Nodes {
		if n.Leads {
			all["metadata"] = leadership{node: n.Node}
		}
	}
	for _, st := range s.Streams {
		for _, name := range modeTopics {
			if strings.Contains(st.Name, "/"+name+"/") {
				all[name] = leadership{st.Leader, st.Epoch}
			}
		}
	}
	return all
}
