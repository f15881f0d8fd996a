package management

import (
	"context"
	"fmt"
	"net/http"
	"strconv"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/util/pcre"
)

// replicaAPI has the handlers for the replicas of quorum queues.
type replicaAPI struct{ *Server }

func (s replicaAPI) routes() []route {
	return []route{
		{"GET", "queues/quorum/*/*/status", managers, false, s.quorumStatus},
		{"POST", "queues/quorum/*/*/replicas/add", administrators, false, change(s.Server, s.changeReplica)},
		{"DELETE", "queues/quorum/*/*/replicas/delete", administrators, false, change(s.Server, s.changeReplica)},
		{"POST", "queues/quorum/replicas/on/*/grow", administrators, false, change(s.Server, s.growQueues)},
		{"DELETE", "queues/quorum/replicas/on/*/shrink", administrators, false, change(s.Server, s.shrinkQueues)},
	}
}

// quorumQueue returns the queue whose virtual host and name are the third and fourth part of the path.
func (s replicaAPI) quorumQueue(c *call) (*topology.Queue, error) {
	if !s.f.View().HasHost(c.arg(2)) {
		return nil, apijson.ErrNotFound
	}
	if err := s.entered(c, c.arg(2)); err != nil {
		return nil, err
	}
	q := s.f.View().Queue(c.arg(2), c.arg(3))
	switch {
	case q == nil:
		return nil, apijson.ErrNotFound
	case q.Kind == topology.Stream:
		return nil, apijson.Unavailable("not_quorum_queue")
	case !q.Stream.Policy.Raft():
		return nil, apijson.Unavailable("classic_queue_not_supported")
	}
	return q, nil
}

// replicaState is what a node reports about its replica of a queue.
type replicaState struct {
	Leads     bool       `json:"leads"`
	Term      core.Epoch `json:"term"`
	Last      core.Index `json:"last"`
	Committed core.Index `json:"committed"`
}

// ownReplica returns the state of this node's replica of a stream, or nil if it has none.
func (s replicaAPI) ownReplica(streamID string) *replicaState {
	id, err := strconv.ParseUint(streamID, 10, 64)
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), operations.Timeout)
	defer cancel()
	survey, err := front.Await(ctx, func(done func(core.Survey, error)) {
		s.f.Core().Log().Survey(core.SurveyAsk{Stream: core.StreamID(id), Here: true}, done)
	})
	if err != nil {
		return nil
	}
	return &replicaState{Leads: survey.Leads, Term: survey.Epoch, Last: survey.LastIndex, Committed: survey.Held}
}

// quorumStatus lists the replicas of a queue. As in RabbitMQ, an unknown value is an empty string.
func (s replicaAPI) quorumStatus(c *call) (any, error) {
	q, err := s.quorumQueue(c)
	if err != nil {
		return nil, err
	}
	states := map[core.NodeID]*replicaState{}
	for _, p := range s.gather(c, fmt.Sprintf("%s%d", wantReplica, q.Stream.ID)) {
		states[p.Node] = p.Replica
	}
	all := []object{}
	for _, m := range q.Stream.Members {
		o := object{"Node Name": topology.NodeName(m.Node), "Raft State": "unknown", "Membership": "", "Last Log Index": "",
			"Last Written": "", "Last Applied": "", "Commit Index": "", "Snapshot Index": "", "Term": "", "Machine Version": ""}
		if state := states[m.Node]; state != nil {
			o["Last Log Index"], o["Commit Index"], o["Term"] = state.Last, state.Committed, state.Term
			o["Raft State"], o["Membership"] = "follower", "promotable"
			if state.Leads {
				o["Raft State"] = "leader"
			}
			if m.InSync {
				o["Membership"] = "voter"
			}
		}
		all = append(all, o)
	}
	sortBy(all, "Node Name")
	return all, nil
}

// replicaRequest reads the body of a request to change replicas. All keys must have string values.
func replicaRequest(c *call, keys ...string) (object, error) {
	b, err := c.body(keys...)
	if err != nil {
		return nil, err
	}
	for _, key := range keys {
		if _, isText := b[key].(string); !isText {
			return nil, apijson.Bad(key + " must be a string")
		}
	}
	if m := b["membership"]; m != nil && m != "promotable" && m != "voter" {
		return nil, apijson.Bad(fmt.Sprintf("unsupported membership '%v' (use promotable or voter)", m))
	}
	return b, nil
}

func (s replicaAPI) changeReplica(c *call, _ noQuery) (*operations.Op, error) {
	q, err := s.quorumQueue(c)
	if err != nil {
		return nil, err
	}
	b, err := replicaRequest(c, "node")
	if err != nil {
		return nil, err
	}
	n := s.ops.NodeNamed(apijson.Text(b, "node"))
	if n == nil {
		return nil, apijson.Bad("node '" + apijson.Text(b, "node") + "' is not a member of the cluster")
	}
	return s.changeReplicas(c, n.Node, q.VHost, func(other *topology.QueueInfo) bool { return other.Name == q.Name })
}

func (s replicaAPI) growQueues(c *call, _ noQuery) (*operations.Op, error) {
	n := s.ops.NodeNamed(c.arg(4))
	if n == nil {
		return nil, apijson.ErrNotFound
	}
	b, err := replicaRequest(c, "vhost_pattern", "queue_pattern", "strategy")
	if err != nil {
		return nil, err
	}
	vhosts, err := pcre.Compile(apijson.Text(b, "vhost_pattern"))
	if err != nil {
		return nil, apijson.Bad("invalid vhost_pattern: " + err.Error())
	}
	names, err := pcre.Compile(apijson.Text(b, "queue_pattern"))
	if err != nil {
		return nil, apijson.Bad("invalid queue_pattern: " + err.Error())
	}
	strategy := apijson.Text(b, "strategy")
	if strategy != "all" && strategy != "even" {
		return nil, apijson.Bad("unknown strategy '" + strategy + "' (use all or even)")
	}
	return s.changeReplicas(c, n.Node, "", func(q *topology.QueueInfo) bool {
		return vhosts.MatchString(q.VHost) && names.MatchString(q.Name) && (strategy == "all" || len(operations.ReplicaNodes(q.Stream))%2 == 0)
	})
}

func (s replicaAPI) shrinkQueues(c *call, _ noQuery) (*operations.Op, error) {
	n := s.ops.NodeNamed(c.arg(4))
	if n == nil {
		return nil, apijson.ErrNotFound
	}
	return s.changeReplicas(c, n.Node, "", func(*topology.QueueInfo) bool { return true })
}

// changeReplicas adds (POST) or removes (DELETE) a node's replica of the selected queues, in one virtual host or in all.
func (s replicaAPI) changeReplicas(c *call, node core.NodeID, vhost string, selected func(*topology.QueueInfo) bool) (*operations.Op, error) {
	add := c.Method == http.MethodPost
	if !add {
		c.respondWith(http.StatusAccepted, "")
	}
	return operations.ChangeReplicas(c.session, operations.ReplicaChange{Node: node, Add: add, VHost: vhost, Selected: selected})
}
