package admin

import (
	"net/http"

	"trine/internal/admin/health"
	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/reconcile"
	"trine/internal/front/replicas"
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
	Replicas int `json:"replicas"`
}

// ReplicaSubjects returns the registry to which protocols add themselves before Begin.
func (a *Admin) ReplicaSubjects() *replicas.Registry { return &a.replicaSubjects }

func (a *Admin) defaultReplicas(c *side, r *http.Request) (any, error) {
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

// setDefaultReplicas answers once the change is committed. The cluster converts its streams in the background.
func (a *Admin) setDefaultReplicas(c *side, r *http.Request, ask SetReplicas) (any, error) {
	err := front.AwaitDone(r.Context(), func(done func(error)) { replicas.Set(c.Cluster(), ask.Replicas, core.AnyRevision, done) })
	if err != nil {
		return nil, err
	}
	return a.defaultReplicas(c, r)
}
