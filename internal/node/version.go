package node

import (
	"context"
	"fmt"
	"time"

	"trine/internal/core"
	wire "trine/internal/peerwire"
)

// version returns the cluster version as this node knows it, or 0. A new cluster counts as raised to its first version.
func (n *Node) version() int {
	return max(int(n.view.version.Load()), int(n.bornVersion.Load()))
}

// outdated returns why the cluster version is too high for this node or for a peer, or "".
func (n *Node) outdated(h wire.Hello) string {
	version, node, knows := n.version(), h.Peer.Node, h.Knows
	if h.Version > core.ClusterVersion {
		version, node, knows = h.Version, n.self.Node, core.ClusterVersion
	}
	if version <= knows {
		return ""
	}
	return fmt.Sprintf("the cluster is at version %d, but the release on node %d supports up to %d; "+
		"upgrade that node", version, node, knows)
}

// checkRelease returns an error if a peer runs a release before core.PreviousRelease. If their cluster has not been
// raised yet, it also stops this node, whose data directory the earlier release can then still open.
func (n *Node) checkRelease(h wire.Hello) error {
	if h.Knows >= core.OldestVersion || h.Cluster == 0 && h.Refusal != wire.Accepted { // such a refusal discloses nothing
		return nil
	}
	if h.Cluster == 0 || h.Cluster != n.cluster.Load() || max(n.version(), n.diskVersion, int(n.mark.Load())) >= core.OldestVersion {
		return fmt.Errorf("node %d runs a release before %s; upgrade that node", h.Peer.Node, core.PreviousRelease)
	}
	err := fmt.Errorf("node %d runs a release before %s, so a rolling upgrade is not possible; nothing was changed; "+
		"stop all nodes before you upgrade them, or upgrade to %[2]s first", h.Peer.Node, core.PreviousRelease)
	n.fail(err)
	return err
}

const (
	upgradePoll      = 5 * time.Millisecond
	upgradeLogPeriod = 10 * time.Second
)

// AwaitUpgrade returns once the cluster version is at least core.OldestVersion. With a data directory of an earlier
// release, that needs a majority of the nodes. Call it before serving clients.
func (n *Node) AwaitUpgrade(ctx context.Context) error {
	outdated := n.diskVersion < core.OldestVersion && n.version() < core.OldestVersion
	if outdated {
		n.log.Warn("data directory is from an earlier release; the cluster version will be raised, which cannot be undone",
			"from", n.diskVersion, "to", core.OldestVersion)
	}
	reminder := time.NewTicker(upgradeLogPeriod)
	defer reminder.Stop()
	for n.version() < core.OldestVersion {
		select {
		case <-time.After(upgradePoll):
		case <-reminder.C:
			n.log.Warn("waiting for a majority of the nodes to raise the cluster version; start the other nodes with this release")
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-n.stop:
			return n.Err()
		}
	}
	if outdated {
		n.log.Info("cluster version raised", "from", n.diskVersion, "to", n.version())
	}
	return nil
}
