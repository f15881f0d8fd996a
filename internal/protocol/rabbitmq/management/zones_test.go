package management

import (
	"slices"
	"testing"

	"trine/internal/front/fronttest"
	"trine/internal/protocol/rabbitmq/amqp091"
)

// inThreeZones returns a stage with three nodes, each in a zone of its own.
func inThreeZones(t *testing.T) *stage {
	b := fronttest.New(fronttest.Nodes(3), fronttest.RealTime())
	nodes := slices.Clone(b.Cluster().Nodes())
	for i := range nodes {
		nodes[i].Rack = "abc"[i : i+1]
	}
	b.SetNodes(nodes)
	return stageOn(t, b, amqp091.Options{})
}

func TestMinZonesIsRejectedWhereQueuesCouldNotMeetIt(t *testing.T) {
	s := inThreeZones(t)
	for _, c := range []struct {
		applyTo string
		with    object
		status  int
	}{
		{"queues", object{}, 400},
		{"exchanges", object{"ha-mode": "all"}, 400},
		{"queues", object{"ha-mode": "exactly", "ha-params": 1}, 400},
		{"queues", object{"ha-mode": "nodes", "ha-params": []string{"trine@node1", "trine@node9"}}, 400},
		{"quorum_queues", object{"trine-copies": 1}, 400},
		{"quorum_queues", object{"trine-kind": "classic"}, 400},
		{"quorum_queues", object{}, 201},
		{"streams", object{}, 204},
		{"queues", object{"ha-mode": "exactly", "ha-params": 2}, 204},
	} {
		c.with["trine-min-zones"] = 2
		s.want(c.status, "PUT", "policies/%2F/p", object{"pattern": "", "apply-to": c.applyTo, "definition": c.with})
	}
	for kind, args := range map[string]object{"classic": {}, "quorum": {"x-quorum-initial-group-size": 1},
		"stream": {"x-initial-cluster-size": 1}} {
		args["x-queue-type"] = kind
		s.want(201, "PUT", "queues/%2F/"+kind, object{"durable": true, "arguments": args})
		if p := s.api.f.View().Queue("/", kind).Stream.Policy; p.MinZones != 2 || p.Copies != 2 {
			t.Errorf("%s: policy %+v, want two replicas in two zones", kind, p)
		}
	}
}
