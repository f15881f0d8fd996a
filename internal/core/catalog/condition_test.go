package catalog

import (
	"slices"
	"testing"

	"trine/internal/core"
)

func TestConditionsFailOnlyAfterARelevantChange(t *testing.T) {
	value, majority := []byte("v"), core.Majority(3)
	alter := func(a core.Alteration) []byte { return Put(core.Peer{}, []core.Change{{Stream: "q0", Alter: &a}}) }
	for name, c := range map[string]struct {
		command []byte
		failing []string
	}{
		"other document":    {Put(core.Peer{}, []core.Change{{Key: "e", Value: value}}), nil},
		"added document":    {Put(core.Peer{}, []core.Change{{Key: "d9", Value: value}}), []string{"prefix"}},
		"deleted document":  {Put(core.Peer{}, []core.Change{{Key: "d0"}}), []string{"prefix"}},
		"replaced document": {Put(core.Peer{}, []core.Change{{Key: "d0"}, {Key: "d9", Value: value}}), []string{"prefix"}},
		"new leader":        {HandOver(core.Peer{Node: 1, Disk: 16, Incarnation: 1}), nil},
		"retention":         {alter(core.Alteration{Keep: &core.Keep{MsMax: 1}}), []string{"settings"}},
		"labels":            {alter(core.Alteration{Labels: value}), []string{"settings"}},
		"mode change":       {alter(core.Alteration{Policy: &majority}), []string{"settings"}},
		"move":              {Move("q0", []core.NodeID{3, 2}), []string{"settings"}},
		"recreated stream":  {Put(core.Peer{}, []core.Change{{Stream: "q0"}, defineAs("q0", 0)}), []string{"identity", "settings"}},
		"created stream":    {Put(core.Peer{}, []core.Change{defineAs("new", 0)}), []string{"absence"}},
	} {
		catalog := furnished().a
		s := catalog.ByName("q0")
		conditions := map[string]core.Change{
			"prefix":   {Key: "d", If: &core.Condition{Count: 3, Newest: catalog.Documents("d")[0].Revision}},
			"identity": {Key: "q0", If: &core.Condition{Stream: true, ID: s.ID}},
			"settings": {Key: "q0", If: &core.Condition{Stream: true, ID: s.ID, Settings: s.Settings()}},
			"absence":  {Key: "new", If: &core.Condition{Stream: true}},
		}
		if res, _ := DecodeResult(catalog.Apply(catalog.Applied()+1, c.command)); res.Kind != core.OK {
			t.Fatalf("%s: %+v", name, res)
		}
		for kind, condition := range conditions {
			condition.Check = true
			want := core.OK
			if slices.Contains(c.failing, kind) {
				want = core.Conflict
			}
			res, _ := DecodeResult(catalog.Apply(catalog.Applied()+1, Put(core.Peer{}, []core.Change{{Key: kind + "-result", Value: value}, condition})))
			if _, stored := catalog.Document(kind + "-result"); res.Kind != want || stored != (want == core.OK) {
				t.Errorf("%s, condition on %s: got %v and stored: %v, want %v", name, kind, res.Kind, stored, want)
			}
		}
	}
}

func TestHigherReplicationFactorExtendsAMove(t *testing.T) {
	catalog, mirror := furnished().a, core.Mirror(3, core.FlushEach)
	for _, command := range [][]byte{
		Put(core.Peer{}, []core.Change{{Define: &core.Definition{Name: "s", Policy: core.Mirror(1, core.FlushEach), At: []core.NodeID{1}}}}),
		Move("s", []core.NodeID{2}),
		Put(core.Peer{}, []core.Change{{Stream: "s", Alter: &core.Alteration{Policy: &mirror}}}),
	} {
		if res, _ := DecodeResult(catalog.Apply(catalog.Applied()+1, command)); res.Kind != core.OK {
			t.Fatalf("%+v", res)
		}
	}
	admitAtOnce(catalog)
	if s := catalog.ByName("s"); len(s.Members) != 3 || !slices.Equal(s.To, []core.NodeID{2, 3, 1}) {
		t.Errorf("the replicas are %v and move to %v, want three with node 2 first", s.Members, s.To)
	}
}
