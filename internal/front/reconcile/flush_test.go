package reconcile

import (
	"testing"

	"trine/internal/core"
)

func TestDefaultFlushChangesNothingElse(t *testing.T) {
	lazy, flushed := core.InSync(3, 2, core.FlushLazy), core.InSync(3, 2, core.FlushEach)
	before := Target{Mode: ModeOf(lazy), Policy: lazy}
	after := Target{Mode: ModeOf(flushed), Policy: flushed, FlushesByDefault: true}
	oldLabels, newLabels := before.Mode.Labels(nil), after.Mode.Labels(nil)
	restoredPair := Restored(&core.Definition{Policy: core.Mirror(2, core.FlushLazy), Labels: ModeOf(core.Mirror(2, core.FlushLazy)).Labels(nil)})
	for name, c := range map[string]struct {
		labels       []byte
		policy, want core.Policy
	}{
		"follows the default":        {oldLabels, lazy, flushed},
		"has no record":              {nil, lazy, flushed},
		"mode chosen earlier":        {before.Choose(oldLabels), core.Majority(5), core.Majority(5)},
		"unflushed, chosen earlier":  {before.Choose(oldLabels), core.Mirror(2, core.FlushLazy), core.Mirror(2, core.FlushLazy)},
		"unflushed, chosen later":    {after.Choose(newLabels), lazy, lazy},
		"restored with two replicas": {restoredPair, core.Mirror(2, core.FlushLazy), core.Mirror(2, core.FlushEach)},
		"restored with a choice":     {Restored(&core.Definition{Policy: lazy, Labels: before.Choose(oldLabels)}), lazy, lazy},
	} {
		s := &core.Stream{Definition: core.Definition{Policy: c.policy, Labels: c.labels}}
		for corrections := 0; ; corrections++ {
			a := after.defaultFlush(s)
			if a == nil {
				a = after.alteration(clusterA, s)
			}
			if a == nil {
				break
			}
			if corrections == correctionsMax {
				t.Fatalf("%s: the corrections do not end", name)
			}
			if a.Policy != nil {
				s.Policy = *a.Policy
			}
			if a.Labels != nil {
				s.Labels = a.Labels
			}
		}
		if s.Policy != c.want {
			t.Errorf("%s: got %+v, want %+v", name, s.Policy, c.want)
		}
	}
}
