package server

import (
	"context"
	"fmt"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/replicas"
	"trine/internal/util/ctxtime"
)

const (
	replicasFlagHelp = "default number of replicas of durable queues, topics and RocketMQ brokers: 1 or 3; it applies only if " +
		"the cluster has no such setting yet (see trine cluster replicas)"

	replicasRetry = time.Second
)

func checkReplicas(n int) error {
	if err := replicas.Check(n); err != nil && n != 0 {
		return fmt.Errorf("invalid --replicas %d: %w", n, err)
	}
	return nil
}

// applyReplicas stores --replicas in a cluster that has no such setting yet. A stored setting wins, because a restart
// with an outdated flag must not remove replicas. The node waits briefly for the result, so that the first queues of a new
// cluster are replicated from the start. It then keeps trying until stop is called.
func (s *server) applyReplicas() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	cluster, want := s.seam.Cluster(), s.config.wantedReplicas()
	supported := cluster.Version() >= core.DefaultReplicasVersion
	go func() {
		defer close(ended)
		for want != 0 && !s.storeReplicas(ctx, want) {
			if ctxtime.Sleep(ctx, replicasRetry) != nil {
				return
			}
		}
		s.finishNewCluster()
	}()
	if want > 1 && !supported {
		s.log.Warn("--replicas takes effect when the cluster version is raised; upgrade all nodes, and run trine cluster raise",
			"required_version", core.DefaultReplicasVersion)
	} else {
		select {
		case <-ended:
		case <-time.After(memberMax):
		}
	}
	return func() {
		cancel()
		<-ended
	}
}

// storeReplicas makes one attempt, and reports whether no further one is needed.
func (s *server) storeReplicas(ctx context.Context, want int) bool {
	cluster := s.seam.Cluster()
	if _, set := replicas.Get(cluster); !set && want > 1 {
		err := front.AwaitDone(ctx, func(done func(error)) { replicas.Set(cluster, want, core.NoRevision, done) })
		if core.KindOf(err) == core.Conflict { // another node was first
			err = front.Refresh(ctx, cluster)
		}
		if err != nil {
			return false
		}
	}
	if stored, _ := replicas.Get(cluster); stored != want && s.config.Replicas != 0 {
		s.log.Warn("ignoring --replicas, because the cluster has another setting; to change that, run trine cluster replicas",
			"configured", want, "cluster", stored)
	}
	return true
}
