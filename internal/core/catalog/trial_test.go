package catalog

import (
	"strings"
	"testing"

	"trine/internal/core"
)

func TestCheckReplicasAppliesTheAlterationBeforeTheMove(t *testing.T) {
	z := newZonedCluster(t, core.ClusterVersion, "aab")
	anyZone := core.Mirror(2, core.FlushEach)
	twoZones, threeZones := anyZone.WithMinZones(2), core.Majority(3).WithMinZones(3)
	z.define("s", twoZones)
	before := again(t, z.c)
	for name, c := range map[string]struct {
		policy *core.Policy
		to     []core.NodeID
		want   string // a part of the error; empty if the change is allowed
	}{
		"move within the minimum":    {to: []core.NodeID{2, 3}},
		"move to one zone":           {to: []core.NodeID{1, 2}, want: "span only 1"},
		"lower minimum":              {policy: &anyZone},
		"lower minimum, then a move": {policy: &anyZone, to: []core.NodeID{1, 2}},
		"impossible minimum":         {policy: &threeZones, want: "span only 2"},
	} {
		var alteration *core.Alteration
		if c.policy != nil {
			alteration = &core.Alteration{Policy: c.policy}
		}
		err := z.c.CheckReplicas("s", alteration, c.to)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
	sameState(t, z.c, before)
}
