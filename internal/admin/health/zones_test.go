package health

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
)

// inRacks returns one voting node for each letter. An uppercase letter is a witness, "-" has no rack.
func inRacks(racks string) []core.NodeInfo {
	nodes := three(slices.Repeat([]string{"alive"}, len(racks))...)
	for i, r := range racks {
		n := &nodes[i]
		n.Rack, n.Witness, n.Incarnation = strings.Trim(strings.ToLower(string(r)), "-"), r >= 'A' && r <= 'Z', 1
	}
	return nodes
}

func TestLayoutsThatWouldNotSurviveAZoneAreReported(t *testing.T) {
	topic := func(copies, min int, at ...core.NodeID) *core.Stream {
		return on("kafka/t/0", core.InSync(copies, min, core.FlushLazy), false, at...)
	}
	for _, c := range []struct {
		racks    string
		stream   *core.Stream
		warnings string
		stops    string
	}{
		{"---", topic(3, 2, 1, 2, 3), "", ""},
		{"abc", topic(3, 2, 1, 2, 3), "", ""},
		{"abc", topic(1, 1, 2), "", "b"}, // as declared
		{"aabbc", on("kafka/t/0", core.Majority(3), false, 1, 2, 5), "zone_replicas", "a"},
		{"aaabc", topic(3, 2, 1, 4, 5), "zone_voters", "a"},
		{"aab", topic(2, 1, 1, 3), "no_witness", "a"},
		{"ab-", topic(3, 2, 1, 2, 3), "no_rack", ""},
		{"aabbC", topic(4, 2, 1, 2, 3, 4), "", ""},
		{"aabbC", topic(3, 2, 1, 2, 3), "zone_replicas", "a"},
		{"aabbC", topic(4, 3, 1, 2, 3, 4), "zone_replicas", "ab"},
	} {
		nodes := inRacks(c.racks)
		h := looked(nodes, []*core.Stream{c.stream}, answering(nodes))
		warnings, stops := "", ""
		for _, w := range h.Warnings {
			warnings += w.Kind
		}
		for _, z := range h.Zones {
			stops += strings.Repeat(z.Zone, z.StopsCount)
		}
		if warnings != c.warnings || stops != c.stops || h.Verdict != OK {
			t.Errorf("%s with %+v: %s, warnings %v, stops without %q; want %q and %q",
				c.racks, c.stream.Policy, h.Verdict, h.Warnings, stops, c.warnings, c.stops)
		}
	}
}

func TestInSyncSetInOneZoneIsReported(t *testing.T) {
	nodes, st := inRacks("aabbC"), on("kafka/t/0", core.InSync(4, 2, core.FlushLazy), false, 1, 2, 3, 4)
	st.Members[2].InSync, st.Members[3].InSync = false, false
	h := looked(nodes, []*core.Stream{st}, answering(nodes))
	if !slices.ContainsFunc(h.Reasons, func(r Reason) bool { return r.Kind == "one_zone" }) || h.Zones[0].LosesCount != 1 ||
		h.Zones[1].LosesCount != 0 || len(h.Warnings) > 0 {
		t.Errorf("reasons %v, zones %+v, warnings %v", h.Reasons, h.Zones, h.Warnings)
	}
}

func TestRiskSelectsZonesByName(t *testing.T) {
	if got, err := inZones(inRacks("aabbC"), []string{"b", "c"}); err != nil || fmt.Sprint(got) != "[3 4 5]" {
		t.Errorf("got %v, %v", got, err)
	}
	if _, err := inZones(inRacks("abc"), []string{"d"}); core.KindOf(err) != core.Invalid {
		t.Errorf("unknown zone: %v", err)
	}
}

func TestWarningNamesTheMinimumOfZones(t *testing.T) {
	nodes, st := inRacks("aabbC"), on("amqp/q/%2F/orders", core.Majority(3).WithMinZones(2), true, 1, 2, 3, 4)
	st.Witness = core.Member{Node: 5, Disk: 5, InSync: true}
	if w := looked(nodes, []*core.Stream{st}, answering(nodes)).Warnings; len(w) != 1 || w[0].Kind != "min_zones" {
		t.Errorf("got %+v", w)
	}
}

func TestSimilarZoneNamesAreReported(t *testing.T) {
	for name, want := range map[string]bool{"A": true, " a": true, "a": false, "d": false} {
		nodes := inRacks("aabbC")
		nodes[1].Rack = name
		w := looked(nodes, nil, nil).Warnings
		if slices.ContainsFunc(w, func(w Warning) bool { return w.Kind == "zone_names" }) != want {
			t.Errorf("%q beside a: %+v", name, w)
		}
	}
}

func TestNodesWithoutARackHaveAForecast(t *testing.T) {
	nodes := inRacks("a--")
	z := looked(nodes, []*core.Stream{on("kafka/t/0", core.Majority(3), false, 1, 2, 3)}, answering(nodes)).Zones
	if len(z) != 2 || z[1].Zone != "" || fmt.Sprint(z[1].Nodes) != "[2 3]" || z[1].StopsCount != 1 {
		t.Errorf("got %+v", z)
	}
}
