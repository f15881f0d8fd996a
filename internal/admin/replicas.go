package admin

import (
	"context"
	"fmt"
	"strings"

	"trine/internal/admin/health"
	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/reconcile"
	"trine/internal/front/replicas"
	"trine/internal/service/httpjson"
	"trine/internal/service/operation"
	"trine/internal/util/english"
)

// Replicas describes the cluster's default number of replicas, and the queues and partitions that it applies to.
type Replicas struct {
	Replicas    int               `json:"replicas"`
	Nodes       int               `json:"nodes"`        // that can store messages
	UsableNodes int               `json:"usable_nodes"` // of those, the ones that are alive and not drained
	Subjects    []replicas.Counts `json:"subjects"`
	Copying     int               `json:"copying"`           // streams with a new replica that is catching up
	Waiting     string            `json:"waiting,omitempty"` // describes the replicas that lack disk space
}

// SetReplicas is a request to change the default number of replicas.
type SetReplicas struct {
	Replicas int `json:"replicas" required:"true" doc:"1 or 3"`
}

// ReplicaSubjects returns the registry to which protocols add themselves before Begin.
func (a *Admin) ReplicaSubjects() *replicas.Registry { return &a.replicaSubjects }

func (a *Admin) defaultReplicas(r *httpjson.Request, _ httpjson.None) (Replicas, error) {
	c := a.side.Load()
	size := func(s *core.Stream) int64 {
		if bytes := c.survey.Bytes(r.Context(), s.ID); bytes != nil {
			return *bytes
		}
		return 0
	}
	var v Replicas
	nodes := c.Cluster().Nodes()
	applied, _ := replicas.Get(c.Cluster())
	v.Replicas = replicas.Intended(c.Cluster())
	v.Nodes, v.UsableNodes = reconcile.StorageNodes(nodes)
	streams := c.Streams().List("")
	v.Subjects, v.Waiting = a.replicaSubjects.Count(applied, streams, nodes, size), health.WaitingReplicas(c.Cluster())
	for _, s := range streams {
		if len(s.Copying) > 0 {
			v.Copying++
		}
	}
	return v, nil
}

// planDefaultReplicas ends once the change is committed. The cluster converts its streams in the background.
func (a *Admin) planDefaultReplicas(r *httpjson.Request, _ httpjson.None, ask SetReplicas) (*operation.Op[Replicas], error) {
	if err := replicas.Check(ask.Replicas); err != nil {
		return nil, core.Fail("set the default number of replicas", core.Invalid, "invalid number %d: %v", ask.Replicas, err)
	}
	c := a.side.Load()
	now, _ := a.defaultReplicas(r, httpjson.None{})
	changes := settingChange("default replicas", now.Replicas, ask.Replicas)
	for i := range changes {
		changes[i].Text = now.describeChange(ask.Replicas)
		if ask.Replicas == 1 {
			changes[i].Replicas, changes[i].Survives = a.replicaSubjects.Surplus(c.Streams().List("")), new(0)
		}
	}
	return operation.Single(func(ctx context.Context) (Replicas, error) {
		err := front.AwaitDone(ctx, func(done func(error)) { replicas.Set(c.Cluster(), ask.Replicas, core.AnyRevision, done) })
		if err != nil {
			return Replicas{}, err
		}
		return a.defaultReplicas(r, httpjson.None{})
	}, changes...), nil
}

// ListSubjects returns a text such as "2 classic queues, 1 Kafka partition", and the size of the listed subjects.
func (v *Replicas) ListSubjects(count func(*replicas.Counts) int) (text string, bytes int64) {
	var parts []string
	for i := range v.Subjects {
		s := &v.Subjects[i]
		if n := count(s); n > 0 {
			parts = append(parts, english.Count(n, strings.TrimSuffix(s.Subject, "s")))
			bytes += s.Bytes
		}
	}
	return strings.Join(parts, ", "), bytes
}

func (v *Replicas) describeChange(want int) string {
	if want == 1 {
		return "Classic queues and RocketMQ brokers without a mode of their own will keep only one replica, and will be unavailable " +
			"while its node is down. Kafka partitions keep their in-sync replicas, but the default of min.insync.replicas returns to 1."
	}
	what, bytes := v.ListSubjects(func(s *replicas.Counts) int { return s.Single })
	switch added := min(want, v.Nodes) - 1; {
	case what == "":
		return "No existing queue or topic needs to be copied."
	case added == 0:
		return fmt.Sprintf("This will replicate %s (%v) when you add nodes.", what, english.Bytes(bytes))
	default:
		return fmt.Sprintf("This will copy %s (%v) to %s each.", what, english.Bytes(bytes), english.Count(added, "more node"))
	}
}
