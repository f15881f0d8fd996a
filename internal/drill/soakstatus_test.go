package drill

import (
	"strings"
	"testing"
	"time"

	"trine/internal/admin/health"
)

func TestPersistentFalseCauseIsReported(t *testing.T) {
	a, start := newStatusAuditor(Topology{}, time.Second), time.Now()
	a.track(&soakFault{kind: faultDiskSlow, nodes: []int{2}})
	blaming := func(cause health.Cause) *health.Report {
		return &health.Report{Verdict: health.Degraded, Asked: 1, Causes: []health.Cause{cause}}
	}
	disk, network := blaming(health.Cause{Node: 2, Kind: "disk_slow"}), blaming(health.Cause{Node: 2, Kind: "unreachable", Peer: 3})
	for i, h := range []*health.Report{disk, disk, disk, network, network, disk, network, network} {
		a.audit(h, start.Add(time.Duration(i)*time.Second))
	}
	if len(a.wrong) > 0 {
		t.Errorf("got %q for the real cause and a brief false one", a.wrong)
	}
	a.audit(network, start.Add(8*time.Second))
	if a.audit(network, start.Add(9*time.Second)); len(a.wrong) != 1 || !strings.Contains(a.wrong[0], "unreachable on node 2") {
		t.Errorf("got %q, want one complaint about the false cause", a.wrong)
	}
}

func TestStatusMustExplainABlockedClient(t *testing.T) {
	for want, h := range map[string]*health.Report{
		"":                         {Verdict: health.Degraded, Causes: []health.Cause{{Node: 2, Kind: "disk_slow"}}},
		"is OK although":           {Verdict: health.OK},
		"names none of the faults": {Verdict: health.Degraded},
		"does not exist":           {Verdict: health.Degraded, Causes: []health.Cause{{Node: 2, Kind: "disk_slow"}, {Node: 1, Kind: "disk_full"}}},
	} {
		a, start := newStatusAuditor(Topology{}, time.Second), time.Now()
		a.track(&soakFault{kind: faultDiskSlow, nodes: []int{2}})
		a.audit(h, start.Add(40*time.Second))
		if err := a.checkBlocked(start.Add(11*time.Second), start.Add(time.Minute)); err != nil {
			t.Errorf("after 29 s: %v", err)
		}
		if err := a.checkBlocked(start, start.Add(time.Minute)); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("after 40 s: got %v, want %q", err, want)
		}
	}
}

func TestOnlyTheNodeWithABadNetworkMayBeReportedAsSlow(t *testing.T) {
	for _, fault := range []string{faultDelay, faultPacketLoss} {
		a := newStatusAuditor(Topology{}, time.Second)
		a.track(&soakFault{kind: fault, nodes: []int{2}})
		for _, c := range []struct {
			cause    health.Cause
			accepted bool
		}{
			{health.Cause{Node: 2, Kind: "network_slow"}, true},
			{health.Cause{Node: 2, Kind: "cpu_slow"}, true},
			{health.Cause{Node: 2, Kind: "disk_slow"}, false},
			{health.Cause{Node: 1, Kind: "network_slow"}, false},
			{health.Cause{Node: 1, Kind: "cpu_slow"}, false},
		} {
			err := a.faultsAt(time.Now()).CheckCauses(&health.Report{Causes: []health.Cause{c.cause}})
			if accepted := err == nil; accepted != c.accepted {
				t.Errorf("%s on node 2, %s on node %d: accepted = %v, want %v", fault, c.cause.Kind, c.cause.Node, accepted, c.accepted)
			}
		}
	}
}
