package catalog

import (
	"fmt"
	"reflect"
	"testing"

	"trine/internal/core"
)

func putKind(t *testing.T, c *Catalog, changes ...core.Change) core.Kind {
	t.Helper()
	res, err := DecodeResult(c.Apply(c.Applied()+1, Put(core.Peer{}, changes)))
	if err != nil {
		t.Fatal(err)
	}
	return res.Kind
}

func mustPut(t *testing.T, c *Catalog, changes ...core.Change) {
	t.Helper()
	if k := putKind(t, c, changes...); k != core.OK {
		t.Fatalf("%+v: %v", changes, k)
	}
}

func defineAs(name string, role core.Role) core.Change {
	return core.Change{Define: &core.Definition{Name: name, Policy: core.Mirror(3, core.FlushEach), Role: role}}
}

func roleChange(name string, r core.RoleChange) core.Change {
	return core.Change{Stream: name, Alter: &core.Alteration{Role: &r}}
}

func TestReadOnlyCatalogRefusesClientsChanges(t *testing.T) {
	owner, value := core.Owner{Node: 2, Incarnation: 2}, []byte("v")
	owned := defineAs("exclusive", core.RoleOwn)
	owned.Define.Owner = owner
	for name, tc := range map[string]struct {
		change core.Change
		want   core.Kind
	}{
		"define":                {defineAs("new", core.RoleOwn), core.NotWritable},
		"define what exists":    {defineAs("q0", core.RoleOwn), core.Exist},
		"define a local name":   {defineAs("local/new", core.RoleOwn), core.OK},
		"alter":                 {core.Change{Stream: "q0", Alter: &core.Alteration{Labels: value}}, core.NotWritable},
		"remove":                {core.Change{Stream: "q0"}, core.NotWritable},
		"remove by a link":      {core.Change{Stream: "q0", Copied: true}, core.OK},
		"remove with an owner":  {core.Change{Stream: "exclusive"}, core.OK},
		"rename with an owner":  {core.Change{Stream: "exclusive", To: "shared"}, core.NotWritable},
		"put":                   {core.Change{Key: "new", Value: value}, core.NotWritable},
		"put with an owner":     {core.Change{Key: "new", Value: value, Owner: owner}, core.OK},
		"take a document":       {core.Change{Key: "plain", Value: value, Owner: owner}, core.NotWritable},
		"disown a document":     {core.Change{Key: "d0", Value: value}, core.NotWritable},
		"delete":                {core.Change{Key: "plain"}, core.NotWritable},
		"delete with an owner":  {core.Change{Key: "d0"}, core.OK},
		"check":                 {core.Change{Key: "plain", Check: true}, core.OK},
		"a node's own document": {Supporting(core.Peer{Node: 1}, 7, ""), core.OK},
		"lift the restriction":  {core.Change{Key: core.ReadOnlyKey}, core.NotWritable},
	} {
		c := furnished().a
		mustPut(t, c, owned, core.Change{Key: "plain", Value: value}, core.Change{Key: core.ReadOnlyKey, Value: []byte("local/\n")})
		if got := putKind(t, c, tc.change); got != tc.want {
			t.Errorf("%s: got %v, want %v", name, got, tc.want)
		}
	}
}

func TestCheckIsAConditionWithoutEffect(t *testing.T) {
	c := furnished().a
	before, _ := c.Document("d0")
	if k := putKind(t, c, defineAs("s", 0), core.Change{Key: "d0", Check: true, Expect: before.Revision + 1}); k != core.Conflict || c.ByName("s") != nil {
		t.Errorf("a failed check gives %v, and the stream %v", k, c.ByName("s"))
	}
	mustPut(t, c, defineAs("s", 0), core.Change{Key: "d0", Check: true, Expect: before.Revision})
	if after, _ := c.Document("d0"); !reflect.DeepEqual(after, before) {
		t.Errorf("the document has changed from %+v to %+v", before, after)
	}
}

func TestInvalidRoleChangesAreRefused(t *testing.T) {
	c := furnished().a
	mustPut(t, c, defineAs("s", core.RoleFollowing))
	for name, tc := range map[string]struct {
		changes []core.Change
		want    core.Kind
	}{
		"unknown role":      {[]core.Change{defineAs("t", 3)}, core.Invalid},
		"negative skip":     {[]core.Change{roleChange("s", core.RoleChange{Skip: -1})}, core.Invalid},
		"huge skip":         {[]core.Change{roleChange("s", core.RoleChange{Skip: core.TakeoverSkipMax + 1})}, core.Invalid},
		"huge epoch":        {[]core.Change{roleChange("s", core.RoleChange{EpochMin: core.TakeoverEpochMax + 1})}, core.Invalid},
		"two roles":         {[]core.Change{roleChange("s", core.RoleChange{}), roleChange("s", core.RoleChange{Role: core.RoleFenced})}, core.Invalid},
		"check of a stream": {[]core.Change{{Stream: "s", Check: true}}, core.Invalid},
		"client's removal":  {[]core.Change{{Stream: "s"}}, core.NotWritable},
		"client's rename":   {[]core.Change{{Stream: "s", To: "t"}}, core.NotWritable},
	} {
		if got := putKind(t, c, tc.changes...); got != tc.want {
			t.Errorf("%s: got %v, want %v", name, got, tc.want)
		}
	}
}

func TestRolesRequireTheirClusterVersion(t *testing.T) {
	c := newZonedCluster(t, int(ruleLinks)-1, "---").c
	if k := putKind(t, c, defineAs("s", core.RoleFollowing)); k != core.Invalid || c.ByName("s") != nil {
		t.Errorf("got %v and the stream %v", k, c.ByName("s"))
	}
}

func TestRolesSurviveRenamesCheckpointsAndRecovery(t *testing.T) {
	c := furnished().a
	var defines, takeovers []core.Change
	for i := range 2048 {
		defines = append(defines, defineAs(fmt.Sprint("s", i), core.RoleFollowing))
		defines[i].Define.Origin = uint64(i + 1)
		takeovers = append(takeovers, roleChange(fmt.Sprint("s", i), core.RoleChange{EpochMin: 50, Skip: 7, Redeliver: true}))
	}
	mustPut(t, c, defines...)
	mustPut(t, c, takeovers...)
	takenOver := c.ByName("s1")
	mustPut(t, c, roleChange("s1", core.RoleChange{EpochMin: 99}))
	if s := c.ByName("s1"); s.Epoch != 50 || s.Leader == 0 || s.RoleRevision != takenOver.RoleRevision {
		t.Errorf("after a repeated takeover: %+v", s)
	}
	fence := roleChange("s0", core.RoleChange{Role: core.RoleFenced})
	fence.To, fence.Alter.RestoredAt = "lost", 5
	mustPut(t, c, fence)
	want := c.ByName("lost")
	decoded, err := Decode(c.Encode())
	if err != nil || !reflect.DeepEqual(decoded.ByName("lost"), want) || want.Role != core.RoleFenced || want.Takeover.Skip != 7 ||
		want.RestoredAt != 5 {
		t.Fatalf("decoded %+v (%v), want %+v", decoded.ByName("lost"), err, want)
	}
	recovered, _, err := c.Recover(&Recovery{Cluster: 2, Index: c.Applied() + 1000, Nodes: []core.Member{{Node: 1, Disk: 16}},
		Voter: 16, Remains: func(core.StreamID) Remain { return Remain{Disk: 16} }})
	if err != nil {
		t.Fatal(err)
	}
	if s := recovered.ByName("lost"); s.Role != want.Role || s.RoleRevision != want.RoleRevision || s.Origin != 1 {
		t.Errorf("recovered %+v, want %+v", s, want)
	}
}
