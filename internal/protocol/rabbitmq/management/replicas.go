package management

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/httpjson"
	"trine/internal/util/pcre"
)

// replicaRoutes show and change the replicas of quorum queues.
var replicaRoutes = []route{
	{"GET", "queues/quorum/*/*/status", managers, false, (*server).quorumStatus},
	{"POST", "queues/quorum/*/*/replicas/add", administrators, false, (*server).changeReplica},
	{"DELETE", "queues/quorum/*/*/replicas/delete", administrators, false, (*server).changeReplica},
	{"POST", "queues/quorum/replicas/on/*/grow", administrators, false, (*server).growQueues},
	{"DELETE", "queues/quorum/replicas/on/*/shrink", administrators, false, (*server).shrinkQueues},
}

// quorumQueue returns the queue whose virtual host and name are the third and fourth part of the path.
func (s *server) quorumQueue(c *call) (*topology.Queue, error) {
	if !s.f.View().HasHost(c.arg(2)) {
		return nil, errNone
	}
	if err := s.entered(c, c.arg(2)); err != nil {
		return nil, err
	}
	q := s.f.View().Queue(c.arg(2), c.arg(3))
	switch {
	case q == nil:
		return nil, errNone
	case q.Kind == topology.Stream:
		return nil, unavailable("not_quorum_queue")
	case !q.Stream.Policy.Raft():
		return nil, unavailable("classic_queue_not_supported")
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
func (s *server) ownReplica(streamID string) *replicaState {
	id, err := strconv.ParseUint(streamID, 10, 64)
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), answerMax)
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
func (s *server) quorumStatus(c *call) (any, error) {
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
		if !isText(b[key]) {
			return nil, bad(key + " must be a string")
		}
	}
	if m := b["membership"]; m != nil && !among("promotable", "voter")(m) {
		return nil, bad(fmt.Sprintf("unsupported membership '%v' (use promotable or voter)", m))
	}
	return b, nil
}

func (s *server) changeReplica(c *call) (any, error) {
	q, err := s.quorumQueue(c)
	if err != nil {
		return nil, err
	}
	b, err := replicaRequest(c, "node")
	if err != nil {
		return nil, err
	}
	n := s.nodeNamed(text(b, "node"))
	if n == nil {
		return nil, bad("node '" + text(b, "node") + "' is not a member of the cluster")
	}
	return s.changeReplicas(c, n.Node, q.VHost, func(other *topology.QueueInfo) bool { return other.Name == q.Name })
}

func (s *server) growQueues(c *call) (any, error) {
	n := s.nodeNamed(c.arg(4))
	if n == nil {
		return nil, errNone
	}
	b, err := replicaRequest(c, "vhost_pattern", "queue_pattern", "strategy")
	if err != nil {
		return nil, err
	}
	vhosts, err := pcre.Compile(text(b, "vhost_pattern"))
	if err != nil {
		return nil, bad("invalid vhost_pattern: " + err.Error())
	}
	names, err := pcre.Compile(text(b, "queue_pattern"))
	if err != nil {
		return nil, bad("invalid queue_pattern: " + err.Error())
	}
	strategy := text(b, "strategy")
	if strategy != "all" && strategy != "even" {
		return nil, bad("unknown strategy '" + strategy + "' (use all or even)")
	}
	return s.changeReplicas(c, n.Node, "", func(q *topology.QueueInfo) bool {
		return vhosts.MatchString(q.VHost) && names.MatchString(q.Name) && (strategy == "all" || len(replicaNodes(q.Stream))%2 == 0)
	})
}

func (s *server) shrinkQueues(c *call) (any, error) {
	n := s.nodeNamed(c.arg(4))
	if n == nil {
		return nil, errNone
	}
	return s.changeReplicas(c, n.Node, "", func(*topology.QueueInfo) bool { return true })
}

// changeReplicas adds (POST) or removes (DELETE) a node's replica of the selected quorum queues, in one virtual host or
// in all. A queue that cannot be changed fails the request, but does not prevent the other changes.
func (s *server) changeReplicas(c *call, node core.NodeID, vhost string, selected func(*topology.QueueInfo) bool) (any, error) {
	add := c.Method == http.MethodPost
	failures, first := 0, ""
	for _, q := range s.f.View().Queues(vhost) {
		if q.Kind != topology.Quorum || !selected(&q) {
			continue
		}
		err := s.setReplica(c, q.Stream.Name, node, add)
		if err == errTimeout {
			return nil, err
		}
		if err != nil {
			failures++
			first = cmp.Or(first, fmt.Sprintf("queue '%s' in vhost '%s': %s", q.Name, q.VHost, httpjson.Message(err)))
		}
	}
	switch {
	case failures > 0:
		return nil, unavailable(fmt.Sprintf("%s (unchanged queues: %d)", first, failures))
	case add:
		return nil, nil
	}
	return emptyResponse{status: http.StatusAccepted}, nil
}

// setReplica starts to add or remove a stream's replica on a node, if that is necessary.
func (s *server) setReplica(c *call, name string, node core.NodeID, wanted bool) error {
	ctx, cancel := context.WithTimeout(c.Context(), answerMax)
	defer cancel()
	err := front.AwaitUpdate(ctx, s.f.Core().Cluster(), func(tx *front.Tx) error { return planReplica(tx, name, node, wanted) })
	if err != nil && ctx.Err() != nil {
		return errTimeout
	}
	return err
}

func planReplica(tx *front.Tx, name string, node core.NodeID, wanted bool) error {
	stream := tx.Stream(name)
	if stream == nil {
		return nil
	}
	nodes := replicaNodes(stream)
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

// replicaNodes returns the nodes that have a stream's replicas once any move has finished. The leader comes first, so
// that a move to these nodes does not transfer the leadership.
func replicaNodes(s *core.Stream) []core.NodeID {
	nodes := slices.Clone(s.Settings().At)
	if i := slices.Index(nodes, s.Leader); i > 0 {
		nodes[0], nodes[i] = nodes[i], nodes[0]
	}
	return nodes
}
