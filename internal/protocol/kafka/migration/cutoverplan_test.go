package migration

import (
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/service/links"
)

func TestCutoverCoversOnlyConfirmedTopics(t *testing.T) {
	r := &runner{Driver: &Driver{store: newStore()}, link: links.Link{Name: "old"}}
	for name, p := range map[string]phase{"a": following, "b": following, "c": stopped, "d": moved} {
		r.store.apply([]core.Document{{Key: stateKey("old", topicKind, name), Value: marshal(topicState{Phase: p})}})
	}
	for _, c := range []struct{ confirmed, planned, unconfirmed []string }{
		{nil, []string{"a", "b", "c"}, nil},
		{[]string{"a", "d"}, []string{"a"}, []string{"b", "c"}},
		{[]string{}, nil, []string{"a", "b", "c"}},
	} {
		var plan cutoverPlan
		r.selectTopics(&plan, links.Selection{}, c.confirmed)
		if !slices.Equal(plan.Planned, c.planned) || !slices.Equal(plan.Unconfirmed, c.unconfirmed) {
			t.Errorf("confirmed %#v: planned %v, unconfirmed %v", c.confirmed, plan.Planned, plan.Unconfirmed)
		}
	}
}
