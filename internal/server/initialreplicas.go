package server

import (
	"fmt"
	"os"
	"path/filepath"

	"trine/internal/front/replicas"
	"trine/internal/journal/vfs"
)

const initialReplicasFlagHelp = "like --replicas, but only for a new cluster; it has no effect if the node restarts in or joins " +
	"an existing one, or if --replicas is set"

// initialReplicasName is the file that marks a node that has formed its cluster, and has yet to store --initial-replicas.
// An empty data directory is not enough, because a new node or a replaced disk of an old cluster has one too.
const initialReplicasName = "initial-replicas"

func (c *config) checkInitialReplicas() error {
	if err := replicas.Check(c.InitialReplicas); err != nil && c.InitialReplicas != 0 {
		return fmt.Errorf("invalid --initial-replicas %d: %w", c.InitialReplicas, err)
	}
	return nil
}

// recordNewCluster implements node.Config.BeforeForming. The file lets the node store the setting after a crash.
func (c *config) recordNewCluster() error {
	if c.InitialReplicas <= 1 || c.Replicas != 0 {
		return nil
	}
	return vfs.WriteFile(vfs.OSFS(), c.Data, filepath.Join(c.Data, initialReplicasName), nil)
}

// wantedReplicas returns the number of replicas to store in a cluster that has no such setting, or 0.
func (c *config) wantedReplicas() int {
	if _, err := os.Stat(filepath.Join(c.Data, initialReplicasName)); err != nil || c.Replicas != 0 {
		return c.Replicas
	}
	return c.InitialReplicas
}

// finishNewCluster removes the file of recordNewCluster, so that a later start changes nothing.
func (s *server) finishNewCluster() {
	if err := os.Remove(filepath.Join(s.config.Data, initialReplicasName)); err != nil && !os.IsNotExist(err) {
		s.log.Warn("failed to remove a file from the data directory", "err", err)
	}
}
