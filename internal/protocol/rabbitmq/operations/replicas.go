package operations

import (
	"context"
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/httpjson"
	"trine/internal/service/operation"
)

// ReplicaChange is a request to add or remove a node's replica of some quorum queues.
type ReplicaChange struct {
	Node     core.NodeID
	Add      bool
	VHost    string // empty for all
	Selected func(*topology.QueueInfo) bool
}

// ChangeReplicas adds or removes replicas. As in RabbitMQ, a queue that cannot be changed fails the request, but does not
// prevent the other changes. The plan warns about it.
func ChangeReplicas(s *Session, r ReplicaChange) (*Op, error) {
	op := new(Op)
	var queues []topology.QueueInfo
	var changes []operation.Change
	var refusals []string
	refusal := func(q *topology.QueueInfo, err error) string {
		return fmt.Sprintf("queue '%s' in vhost '%s': %s", q.Name, q.VHost, httpjson.Message(err))
	}
	for _, q := range s.Front.View().Queues(r.VHost) {
		if q.Kind != topology.Quorum || !r.Selected(&q) {
			continue
		}
		planned, err := front.Preview(s.Cluster(), func(tx *front.Tx) error { return planReplica(tx, q.Stream.Name, r.Node, r.Add) })
		if err != nil {
			refusals = append(refusals, refusal(&q, err))
			op.Warn("%s", refusal(&q, err))
		} else if len(planned) > 0 {
			before, after := ReplicaNodes(q.Stream), planned[0].Alter.At
			c := Queue{VHost: q.VHost, Name: q.Name}.Subject()
			c.Action, c.Replicas, c.Survives = operation.Update, max(len(before)-len(after), 0), s.survives(core.Majority(len(after)))
			c.Set("nodes", fmt.Sprint(before), fmt.Sprint(after))
			queues, changes = append(queues, q), append(changes, c)
		}
	}
	failure := func() error {
		if len(refusals) == 0 {
			return nil
		}
		return apijson.Unavailable(fmt.Sprintf("%s (unchanged queues: %d)", refusals[0], len(refusals)))
	}
	if len(queues) == 0 {
		return op, failure()
	}
	op.Add(func(ctx context.Context) error {
		var done []operation.Change
		for i, q := range queues {
			ctx, cancel := context.WithTimeout(ctx, Timeout)
			err := front.AwaitUpdate(ctx, s.Cluster(), func(tx *front.Tx) error { return planReplica(tx, q.Stream.Name, r.Node, r.Add) })
			expired := ctx.Err() != nil
			cancel()
			switch {
			case err == nil:
				done = append(done, changes[i])
			case expired:
				return operation.Partial(done, apijson.ErrTimeout)
			default:
				refusals = append(refusals, refusal(&q, err))
			}
		}
		return operation.Partial(done, failure())
	}, changes...)
	return op, nil
}

// Rebalance transfers the leadership of queues, so that all nodes lead about equally many.
func Rebalance(s *Session) *Op {
	op, queues := new(Op), s.Front.View().Queues("")
	leads := map[core.NodeID]int{}
	for _, n := range s.Cluster().Nodes() {
		if n.Alive {
			leads[n.Node] = 0
		}
	}
	for _, q := range queues {
		leads[q.Stream.Leader]++
	}
	for _, q := range queues {
		from, best := q.Stream.Leader, q.Stream.Leader
		for _, m := range q.Stream.Members {
			if n, alive := leads[m.Node]; alive && m.InSync && n < leads[best] {
				best = m.Node
			}
		}
		if q.Shared || from == 0 || leads[from]-leads[best] < 2 { // the owner of a shared topic places it
			continue
		}
		leads[from]--
		leads[best]++
		c := run(Queue{VHost: q.VHost, Name: q.Name}, "Transfer the leadership of")
		c.Set("leader", topology.NodeName(from), topology.NodeName(best))
		op.Add(func(ctx context.Context) error {
			return await(ctx, func(done func(error)) { s.Cluster().Move(q.Stream.Name, leaderFirst(best, q.Stream), done) })
		}, c)
	}
	return op
}

// leaderFirst returns a node, followed by the other nodes that have a replica of a stream.
func leaderFirst(leader core.NodeID, s *core.Stream) []core.NodeID {
	nodes := []core.NodeID{leader}
	for _, m := range s.Members {
		if m.Node != leader {
			nodes = append(nodes, m.Node)
		}
	}
	return nodes
}

func planReplica(tx *front.Tx, name string, node core.NodeID, wanted bool) error {
	stream := tx.Stream(name)
	if stream == nil {
		return nil
	}
	nodes := ReplicaNodes(stream)
	switch i := slices.Index(nodes, node); {
	case wanted == (i >= 0):
		return nil
	case wanted:
		nodes = append(nodes, node)
	case len(nodes) == 1:
		return core.Fail("remove replica", core.Invalid, "node %s has the only one", topology.NodeName(node))
	default:
		nodes = slices.Delete(nodes, i, i+1)
	}
	tx.Alter(stream, core.Alteration{At: nodes})
	return nil
}

// ReplicaNodes returns the nodes that have a stream's replicas once any move has finished. The leader comes first, so
// that a move to these nodes does not transfer the leadership.
func ReplicaNodes(s *core.Stream) []core.NodeID {
	nodes := slices.Clone(s.Settings().At)
	if i := slices.Index(nodes, s.Leader); i > 0 {
		nodes[0], nodes[i] = nodes[i], nodes[0]
	}
	return nodes
}
