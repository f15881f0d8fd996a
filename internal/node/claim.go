package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"time"

	"trine/internal/core"
	"trine/internal/journal/vfs"
	wire "trine/internal/peerwire"
)

// The first node of a cluster that has grown has no peers in its configuration. If it loses its data directory, it looks
// like a new single node, and would confirm messages that its cluster never gets. The other members keep calling it, and
// each such call is a claim. A node that has no cluster yet joins the caller's. One that has already formed its own stops.

// claimWait is how long a node that may be claimed waits before it forms a cluster of its own.
const claimWait = 4 * redialSlow

// claimedName is the file that keeps a claimed node from serving after a restart. It contains the reason.
const claimedName = "claimed"

// mayBeClaimed reports whether members of a cluster that the configuration does not mention could call this node.
func (n *Node) mayBeClaimed() bool { return n.cfg.SharedSecret && len(n.namedPeers()) == 0 }

// handleClaim acts on an authenticated Hello if its sender knows this node's ID with another disk.
func (n *Node) handleClaim(h wire.Hello) {
	own := n.cluster.Load()
	if !n.mayBeClaimed() || h.Cluster == 0 || h.Cluster == own || n.leftBehind(h.Cluster) ||
		h.Calls != n.self.Node || h.Disk == 0 || h.Disk == n.self.Disk || h.Address == "" {
		return
	}
	if own == 0 {
		n.claimant.Store(&core.NodeAddress{Node: h.Peer.Node, Address: h.Address})
		return
	}
	if len(n.view.allNodes(false)) > 1 {
		return
	}
	reason := fmt.Sprintf("this node has formed a cluster of its own, but node %d at %s has the same secret and knows it as a member "+
		"of cluster %016x. To rejoin that cluster, start with this node's original data directory or an empty one, and keep this "+
		"directory if it has messages. To run this directory separately, give it another secret, and delete %s",
		h.Peer.Node, h.Address, h.Cluster, path.Join(n.cfg.Dir, claimedName))
	err := vfs.WriteFile(n.cfg.FS, n.cfg.Dir, path.Join(n.cfg.Dir, claimedName), []byte(reason))
	n.fail(errors.Join(n.claimedError(reason), err))
}

func (n *Node) claimedError(reason string) error {
	return &core.Error{Op: "serve data directory", Name: n.cfg.Dir, Kind: core.Denied, Detail: reason}
}

// checkClaimed refuses a data directory whose node was stopped by a claim.
func (n *Node) checkClaimed() error {
	reason, err := vfs.ReadFile(n.cfg.FS, path.Join(n.cfg.Dir, claimedName), 1<<16)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("read %s in data directory %q: %w", claimedName, n.cfg.Dir, err)
	}
	return n.claimedError(string(reason))
}

// awaitClaim waits for the members of an existing cluster to call a node that has an empty data directory.
func (n *Node) awaitClaim(ctx context.Context) {
	if !n.mayBeClaimed() {
		return
	}
	select {
	case <-time.After(claimWait):
	case <-ctx.Done():
	}
}

// joinTargets returns the addresses of the nodes to ask for a cluster: the configured peers, or the latest claimant.
func (n *Node) joinTargets() map[core.NodeID]string {
	if c := n.claimant.Load(); c != nil {
		return map[core.NodeID]string{c.Node: c.Address}
	}
	targets := maps.Clone(n.cfg.Peers)
	delete(targets, n.self.Node)
	return targets
}
