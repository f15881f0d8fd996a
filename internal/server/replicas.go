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
	replicasFlagHelp = "default number of replicas of durable queues, topics and RocketMQ brokers: 1 or 3 (0 means 3 in a " +
		"cluster); it applies only if the cluster has no such setting yet (see trine cluster replicas)"
	initialReplicasFlagHelp = "like --replicas, which takes precedence, but without a warning if the cluster has another setting"

	replicasRetry = time.Second
)

func checkReplicas(flag string, n int) error {
	if err := replicas.Check(n); err != nil && n != 0 {
		return fmt.Errorf("invalid --%s %d: %w", flag, n, err)
	}
	return nil
}

// wantedReplicas returns the number of replicas to store in a cluster that has no such setting, and the cluster version
// from which to do so. It returns 0 for a node that is alone, because the first node that joins it stores the default.
func (c *config) wantedReplicas(nodes int) (want, version int) {
	peers, _ := c.peers() // checked when the node started
	delete(peers, core.NodeID(c.Node))
	switch {
	case c.Replicas != 0:
		return c.Replicas, core.OldestVersion
	case c.InitialReplicas == 1:
		return 1, core.OldestVersion
	case c.InitialReplicas != 0 || nodes > 1 || len(peers) > 0:
		return replicas.Recommended, core.SafeDefaultsVersion
	}
	return 0, 0
}

// applyReplicas stores the default number of replicas in a cluster that has none yet. A stored setting wins, because a
// restart with an outdated flag must not remove replicas. The node waits briefly for the result, so that the first queues
// of a new cluster are replicated from the start. It then keeps trying until stop is called.
func (s *server) applyReplicas() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	cluster := s.seam.Cluster()
	want, version := s.config.wantedReplicas(len(cluster.Nodes()))
	go func() {
		defer close(ended)
		for want != 0 && !s.storeReplicas(ctx, want, version) {
			if ctxtime.Sleep(ctx, replicasRetry) != nil {
				return
			}
		}
	}()
	if cluster.Version() >= version {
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
func (s *server) storeReplicas(ctx context.Context, want, version int) bool {
	cluster := s.seam.Cluster()
	if _, set := replicas.Get(cluster); !set {
		if cluster.Version() < version {
			return false
		}
		err := front.AwaitDone(ctx, func(done func(error)) { replicas.Set(cluster, want, core.NoRevision, done) })
		if core.KindOf(err) == core.Conflict { // another node was first
			err = front.Refresh(ctx, cluster)
		}
		if err != nil {
			return false
		}
	}
	if d, _ := cluster.Get(replicas.Key); s.config.witness() && replicas.Decode(d) > 1 {
		// Streams with two replicas wait for a third voter. Writing the setting again makes the protocols review them.
		if front.AwaitDone(ctx, func(done func(error)) { replicas.Set(cluster, replicas.Decode(d), d.Revision, done) }) != nil {
			return false
		}
	}
	if stored, _ := replicas.Get(cluster); stored != want && s.config.Replicas != 0 {
		s.log.Warn("ignoring --replicas, because the cluster has another setting; to change that, run trine cluster replicas",
			"configured", want, "cluster", stored)
	}
	return true
}
