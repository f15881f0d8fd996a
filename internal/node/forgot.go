package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"trine/internal/core"
	"trine/internal/core/shard/request"
	wire "trine/internal/peerwire"
	"trine/internal/util/uptime"
)

// ErrForgot ends a node whose data directory was put back from an older copy. The disk has lost what it
// acknowledged since, and is another one from then on: start the node again, and it is filled from the
// others. Its peers say so in their first words, before it votes for anybody or acknowledges anything.
var ErrForgot = errors.New("the data directory was restored from an older copy")

// awaitEnd waits until the cluster holds the run dead that the node had on the disk as it was. Were this
// one linked before, that would look alive.
func (n *Node) awaitEnd(ctx context.Context) error {
	ids, said := n.namedPeers(), time.Time{}
	for len(ids) > 0 {
		var waits []error
		for _, id := range ids {
			a, _, err := n.askJoin(id, n.cfg.Peers[id])
			if err == nil && a.Kind == core.OK {
				return nil
			}
			if err == nil {
				err = errors.New(a.Detail)
			}
			waits = append(waits, fmt.Errorf("node %d: %w", id, err))
		}
		if uptime.Since(said) > joinSay {
			said = uptime.Now()
			n.log.Info("waiting for peers to fence the previous process of this node", "for", errors.Join(waits...).Error())
		}
		select {
		case <-time.After(joinAgain):
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-n.stop:
			return n.Err()
		}
	}
	return nil
}

// remind says in a Hello which run of the other side's disk the cluster knows.
func (n *Node) remind(h *wire.Hello, id core.NodeID) {
	if i := n.view.node(id); i.DiskRun != 0 && !i.Removed {
		h.Disk, h.DiskRun = i.Disk, i.DiskRun
	}
}

// forgot reports whether a peer knows a later run of this disk than the disk does.
func (n *Node) forgot(h wire.Hello) bool {
	if h.Disk != n.self.Disk || n.runs.Load().Know(h.DiskRun) {
		return false
	}
	n.forget()
	return true
}

// runEvery is how often the disk begins another run while the node goes on. If the node dies, a copy of its
// data directory that is put back shows if it was made before the last of them; one that is younger is taken
// for the disk as it was. When a node stops in order, the last run begins with that.
const runEvery = 5 * time.Minute

// beginRun has the disk begin another run, and the cluster know it. If the disk is stalled, that
// happens in the background, so that a stopping node can still transfer its leaderships.
func (n *Node) beginRun() { n.awaitDisk(n.writeRun) }

func (n *Node) writeRun() {
	n.running.Lock()
	defer n.running.Unlock()
	runs, err := n.disk.BeginRun()
	if err != nil {
		n.log.Error("failed to write to the data directory", "err", err)
		return
	}
	n.runs.Store(&runs) // before anybody else may know it
	n.ask(&request.SetDiskRuns{Args: &runs})
}

// tendRuns has the disk know which of its runs the cluster knows.
func (n *Node) tendRuns() {
	i := n.view.node(n.self.Node)
	if !n.view.registered(n.self) {
		return
	}
	if now := n.runs.Load().Now(); i.DiskRun == 0 || i.DiskRun == now {
		if err := n.disk.MarkRegistered(); err != nil {
			n.log.Error("failed to write to the data directory", "err", err)
		}
	}
}

// forget makes the disk another one, and ends this run of the node.
func (n *Node) forget() {
	n.forgetting.Do(func() {
		as := core.DiskID(drawID())
		n.log.Warn("the data directory was restored from an older copy and is missing acknowledged writes; "+
			"this node will not vote or count as in sync until it has caught up", "dir", n.cfg.Dir)
		err := n.disk.ReplaceDiskID(as)
		n.fail(&core.Error{Op: "join cluster", Name: n.cfg.Dir, Kind: core.Conflict,
			Detail: "restart the node to let it catch up from its peers", Err: errors.Join(ErrForgot, err)})
	})
}
