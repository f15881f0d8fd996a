package topology

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
)

// lateWatch postpones the registration of a watcher.
type lateWatch struct {
	front.Cluster
	register func()
}

func (c *lateWatch) Watch(prefix string, changed func([]core.Document)) {
	c.register = func() { c.Cluster.Watch(prefix, changed) }
}

func TestBindingsThatChangeWhileTheyAreLoadedEndUpCurrent(t *testing.T) {
	const count = 3 * bindingsPerLoad
	key := func(i int) string { return BindingKey("/", "amq.topic", false, "amq.direct", fmt.Sprint(i), nil) }
	add := func(i int) core.Change {
		return core.Change{Key: key(i), Value: jsonOf(BindingDoc{Source: "amq.topic", Destination: "amq.direct", Key: fmt.Sprint(i)})}
	}
	const watch, change, load = 0, 1, 2
	for _, order := range [][]int{{watch, change, load}, {watch, load, change}, {change, watch, load},
		{change, load, watch}, {load, watch, change}, {load, change, watch}} {
		b := fronttest.New()
		t.Cleanup(b.Close)
		put := func(changes ...core.Change) { b.Cluster().Put(changes, func(core.Revision, error) {}) }
		var existing []core.Change
		for i := range count {
			existing = append(existing, add(i))
		}
		put(existing...)
		b.Idle()
		v, cluster, onLoop := NewView(), &lateWatch{Cluster: b.Cluster()}, 0
		loadBindings := v.Watch(cluster, func(docs []core.Document) {
			onLoop += len(docs)
			v.Documents(docs)
		})
		steps := []func(){watch: cluster.register, load: loadBindings, change: func() { put(core.Change{Key: key(0)}, add(count)) }}
		for _, step := range order {
			steps[step]()
			b.Idle()
		}
		for i := range count + 1 {
			if got := v.Bound("/", key(i)); got != (i > 0) {
				t.Fatalf("order %v: binding %d exists: %v", order, i, got)
			}
		}
		if onLoop != 2 {
			t.Errorf("order %v: the event loop compiled %d bindings, want only the 2 that changed", order, onLoop)
		}
	}
}
