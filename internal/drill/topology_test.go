package drill

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestTopologyAssignsZones(t *testing.T) {
	for _, c := range []struct {
		topology Topology
		zones    []int
		replicas int
	}{
		{Topology{}, []int{1, 2, 3}, 3},
		{Topology{Nodes: 6, Zones: 3}, []int{1, 1, 2, 2, 3, 3}, 3},
		{Topology{Nodes: 5, Zones: 3, Witness: true}, []int{1, 1, 2, 2, 3}, 4},
		{Topology{Nodes: 6, Zones: 3, Grow: true}, []int{1, 1, 1, 2, 2, 3}, 3},
		{Topology{Nodes: 9, Zones: 3, Grow: true}, []int{1, 1, 1, 2, 2, 2, 3, 3, 3}, 3},
	} {
		var zones []int
		for _, n := range firstNodes(c.topology.size()) {
			zones = append(zones, c.topology.zone(n))
		}
		if err := c.topology.validate(); err != nil || !slices.Equal(zones, c.zones) || c.topology.replicas() != c.replicas {
			t.Errorf("%v: zones %v, %d replicas, error %v", c.topology, zones, c.topology.replicas(), err)
		}
	}
}

func TestUnsupportedOptionsAreRejected(t *testing.T) {
	zoned := Topology{Nodes: 6, Zones: 3}
	for _, c := range []struct {
		fault string
		o     Options
		want  string
	}{
		{"zone-loss", Options{Topology: Topology{Nodes: 10}}, "invalid --nodes 10"},
		{"zone-loss", Options{Topology: Topology{Nodes: 4, Zones: 2}}, "invalid --zones 2"},
		{"zone-loss", Options{Topology: Topology{Witness: true}}, "require --zones"},
		{"zone-loss", Options{Topology: Topology{Zones: 3, Witness: true}}, "at least 5 nodes"},
		{"zone-loss", Options{Topology: Topology{Nodes: 4, Zones: 3, Grow: true}}, "--grow requires"},
		{"zone-loss", Options{Topology: zoned, MetadataLeader: true}, "injected into every zone in turn"},
		{"zone-cut", Options{Topology: Topology{Nodes: 6, Zones: 3, Grow: true}}, "bypass the proxies"},
		{"disk-stall", Options{Topology: zoned}, "affects one node"},
		{"disk-stall", Options{Duration: -time.Second}, "invalid --duration"},
		{"kill", Options{Topology: Topology{Nodes: 5}}, "does not support topology options"},
		{"cut", Options{Duration: time.Minute}, "use --silence"},
	} {
		c.o.Faults, c.o.Rate, c.o.Runs = []string{c.fault}, 1, 1
		if err := c.o.check(); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s with %+v: got %v, want %q", c.fault, c.o, err, c.want)
		}
	}
}
