package topology

import (
	"fmt"
	"testing"

	"trine/internal/core"
)

func addQueues(v *View, vhost string, count int) (all []*core.Stream) {
	for i := range core.StreamID(count) {
		s := &core.Stream{ID: i + 10, Definition: core.Definition{Name: StreamName(vhost, fmt.Sprint("q", i))}}
		v.StreamChanged(s, false)
		all = append(all, s)
	}
	return all
}

func TestDeletedVirtualHostIsForgottenWithItsLastQueue(t *testing.T) {
	v := NewView()
	v.Documents([]core.Document{{Key: hostKey("v"), Value: []byte("{}"), Revision: 1}})
	queues := addQueues(v, "v", 5)
	v.Documents([]core.Document{{Key: hostKey("v")}, {Key: limitKey("v")}})
	for _, s := range queues {
		v.StreamChanged(s, true)
	}
	afterSweep := len(v.vhosts)
	v.Saw(queues[0])
	v.Documents([]core.Document{{Key: limitKey("never")}, {Key: ExchangeKey("other", "x")}})
	if afterSweep != 1 || len(v.vhosts) != 1 {
		t.Errorf("%d virtual hosts remain, and %d after late changes, want 1", afterSweep, len(v.vhosts))
	}
}

func TestPolicyAppliesWithoutVisitingTheQueues(t *testing.T) {
	v := NewView()
	addQueues(v, "/", 1000)
	before := v.Queue("/", "q7").Rules()
	v.Documents([]core.Document{{Key: PolicyKey("/", "p"), Value: []byte(`{"pattern":"","definition":{"message-ttl":5}}`)}})
	allocations := testing.AllocsPerRun(1, func() { v.ApplyRules() })
	after := v.Queue("/", "q7").Rules()
	if before.TTLMs != -1 || after.TTLMs != 5 || allocations > 100 {
		t.Errorf("the TTL changed from %d to %d with %.0f allocations, want -1, 5 and at most 100", before.TTLMs, after.TTLMs, allocations)
	}
}

func TestMatchingCostCountsThePoliciesOfTheVirtualHost(t *testing.T) {
	v := NewView()
	v.Documents([]core.Document{
		{Key: PolicyKey("usual", "p"), Value: []byte(`{"pattern":"^(?!amq).*"}`)},
		{Key: PolicyKey("extended", "p"), Value: []byte(`{"pattern":"(?=q)(.*){1000}"}`)},
		{Key: OperatorKey("re2", "p"), Value: []byte(`{"pattern":"(.*){1000}"}`)},
	})
	for vhost, expensive := range map[string]bool{"usual": false, "extended": true, "re2": true} {
		queue := addQueues(v, vhost, 1)[0]
		if cost := v.MatchingCost(queue); (cost > 0) != expensive {
			t.Errorf("%s: got cost %d, want expensive = %v", vhost, cost, expensive)
		}
	}
}
