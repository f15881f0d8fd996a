//go:build full

package connected

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"trine/internal/core"
	"trine/internal/launch"
	"trine/internal/launch/netns"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/rocketclient"
	"trine/tests/migration/standby/site"
	"trine/tests/support/nodes"
)

// column is one disturbance of a cluster with three nodes.
type column struct {
	name     string
	duration time.Duration // the minimum, unless the column is brief

	brief   bool // it ends after its duration; otherwise, it lasts until the rows have checked what must work meanwhile
	gentle  bool // clients must keep their connections, and everything that these hold
	central bool // the disturbed node leads the metadata and the internal logs, such as those of the coordinators
	frozen  bool // the disturbed node cannot even close connections
	full    bool // no node can store messages

	offline             func(*run) int // returns the node that cannot serve clients, if there is one
	prepare, begin, end []step
}

type step func(*run)

// lasting is long enough for the other nodes to declare a node failed, and for that node to react to its isolation.
const lasting = 5 * time.Second

// beyondSuspension is longer than the failure timeout and the time for which a silent node keeps what it owns.
const beyondSuspension = 20 * time.Second

var columns = []column{
	{name: "control", gentle: true},
	pause("pause-300ms", 300*time.Millisecond, false),
	pause("pause-3s", 3*time.Second, false),
	pause("pause-3s-of-metadata-leader", 3*time.Second, true),
	pause("pause-10s", 10*time.Second, true),
	pause("pause-of-each-node", 3*time.Second, false, pauseOtherNodes),
	{name: "pause-20s", duration: beyondSuspension, frozen: true, offline: disturbedNode,
		begin: []step{signal(syscall.SIGSTOP)}, end: []step{signal(syscall.SIGCONT)}},
	{name: "late-metadata", duration: lasting, gentle: true, begin: []step{delayIncoming}, end: []step{undo}},
	{name: "broken-link", duration: lasting, begin: []step{breakLink}, end: []step{undo}},
	{name: "broken-link-of-metadata-leader", duration: lasting, central: true, begin: []step{breakLink}, end: []step{undo}},
	isolation("isolation-dropped", lasting, true, netns.Fault{Partition: true}),
	isolation("isolation-dropped-20s", beyondSuspension, false, netns.Fault{Partition: true}),
	isolation("isolation-rejected", lasting, false, netns.Fault{Reject: true}),
	{name: "full-disk", duration: lasting, central: true, begin: []step{fillDisturbedDisk}, end: []step{undo}},
	{name: "full-disks", duration: lasting, full: true, begin: []step{fillAllDisks}, end: []step{undo}},
	{name: "node-down", duration: lasting, central: true, offline: disturbedNode, begin: []step{stop(syscall.SIGKILL)}, end: []step{restart}},
	{name: "node-restarted", duration: lasting, offline: disturbedNode, begin: []step{wipeWritePermission, stop(syscall.SIGTERM)},
		end: []step{restart}},
	{name: "node-drained", duration: lasting, central: true, begin: []step{drain(true)}, end: []step{drain(false)}},
	{name: "empty-disk", duration: lasting, offline: disturbedNode, begin: []step{stop(syscall.SIGKILL)},
		end: []step{eraseDisk, restart, electReplacedDisks}},
	{name: "new-address", duration: lasting, offline: func(r *run) int { return r.third }, prepare: []step{useNames},
		begin: []step{stop(syscall.SIGTERM), renumber, restart, stopThirdNode}, end: []step{restart}},
	{name: "previous-release", gentle: true, prepare: []step{usePreviousRelease}},
}

func pause(name string, duration time.Duration, central bool, then ...step) column {
	return column{name: name, duration: duration, brief: true, gentle: true, central: central, frozen: true, offline: disturbedNode,
		begin: []step{signal(syscall.SIGSTOP)}, end: append([]step{signal(syscall.SIGCONT)}, then...)}
}

func isolation(name string, duration time.Duration, central bool, fault netns.Fault) column {
	isolate := func(r *run) {
		r.inject(r.Network.Around(r.disturbed), fault)
		r.recordCut(r.healthy, r.third)
	}
	return column{name: name, duration: duration, central: central, offline: disturbedNode, begin: []step{isolate}, end: []step{undo}}
}

// paused reports whether the column pauses a node.
func (r *run) paused(node int) bool {
	return r.column.frozen && (node == r.disturbed || r.column.name == "pause-of-each-node")
}

func disturbedNode(r *run) int { return r.disturbed }

func signal(s syscall.Signal) step {
	return func(r *run) {
		r.Nodes[r.disturbed-1].Signal(s)
		r.recordStopped(r.disturbed, s == syscall.SIGSTOP)
	}
}

func pauseOtherNodes(r *run) {
	for _, node := range []int{r.healthy, r.third} {
		r.awaitNodes()
		r.Until(r.T, node, r.inSync)
		r.Nodes[node-1].Signal(syscall.SIGSTOP)
		time.Sleep(r.column.duration)
		r.Nodes[node-1].Signal(syscall.SIGCONT)
	}
}

// inSync returns an error unless every replica is in sync. Unlike Whole, it accepts the lag that traffic causes.
func (r *run) inSync(status *nodes.Status) error {
	for _, s := range status.Streams {
		for _, m := range s.Members {
			if !m.InSync {
				return fmt.Errorf("the replica of %s on node %d is not in sync", s.Name, m.Node)
			}
		}
	}
	return nil
}

func (r *run) inject(paths []netns.Path, fault netns.Fault) {
	r.undo = append(r.undo, nodes.Must(r.Network.Inject(paths, fault))(r))
}

func undo(r *run) {
	for _, do := range r.undo {
		check(r, do())
	}
}

// delayIncoming makes a node learn of changes later than its clients do, but not so late that it loses its lease.
func delayIncoming(r *run) {
	r.inject(netns.OneWay([]int{r.healthy, r.third}, []int{r.disturbed}), netns.Fault{Delay: 150 * time.Millisecond})
}

// breakLink separates each cell's client from its leader.
func breakLink(r *run) {
	r.inject(netns.Between([]int{r.disturbed}, []int{r.healthy}), netns.Fault{Partition: true})
	r.recordCut(r.healthy)
}

func fillDisturbedDisk(r *run) { r.fillDisks(r.disturbed) }
func fillAllDisks(r *run)      { r.fillDisks(allNodes...) }

// fillDisks keeps disks full, although the nodes free their spare files.
func (r *run) fillDisks(selected ...int) {
	for _, node := range selected {
		r.faults.FullDisks = append(r.faults.FullDisks, core.NodeID(node))
		file := nodes.Must(os.Create(filepath.Join(r.Node(node), "filler")))(r)
		ctx, cancel := context.WithCancel(r.Context())
		result := make(chan error, 1)
		go func() {
			var err error
			for ; err == nil && ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
				err = growFiller(file)
			}
			result <- errors.Join(err, file.Close(), os.Remove(file.Name()))
		}()
		r.undo = append(r.undo, func() error { cancel(); return <-result })
	}
	time.Sleep(3 * time.Second) // a node measures its free space periodically
}

// growFiller leaves only a part of the 64 MiB that a node reserves for its consumers.
func growFiller(file *os.File) error {
	const free = 56 << 20
	var disk syscall.Statfs_t
	info, err := file.Stat()
	if err = errors.Join(err, syscall.Statfs(file.Name(), &disk)); err != nil {
		return err
	}
	if excess := int64(disk.Bavail)*disk.Bsize - free; excess > 0 {
		return syscall.Fallocate(int(file.Fd()), 0, info.Size(), excess)
	}
	return nil
}

func stop(s syscall.Signal) step { return func(r *run) { r.stop(r.disturbed, s) } }

// stopThirdNode waits for the same condition as the Helm chart's disruption budget.
func stopThirdNode(r *run) {
	site.Eventually(r.T, func() error { return r.cluster(1).Ready(r.disturbed, "?replicas=in-sync") })
	r.stop(r.third, syscall.SIGTERM)
}

func (r *run) stop(node int, s syscall.Signal) {
	r.recordStopped(node, true)
	if err := r.Nodes[node-1:node].Stop(s, site.Timeout); s != syscall.SIGKILL {
		check(r, err)
	}
}

// restart starts the node that is not running, and waits until it is ready.
func restart(r *run) {
	for i, process := range r.Nodes {
		if process.PID() == 0 {
			r.recordStopped(i+1, false)
			check(r, process.Start())
			check(r, launch.Cluster{process}.WaitReady(r.Context(), site.Timeout))
		}
	}
}

// wipeWritePermission is the first step of RocketMQ's usual restart procedure, which has no step that reverts it.
func wipeWritePermission(r *run) {
	for _, node := range allNodes {
		nodes.Must(rocketclient.Call(r.Context(), r.host(node)+":9876", wire.WipeWritePerm,
			rocketclient.Fields{"brokerName": brokerName(r.disturbed)}, ""))(r)
	}
	r.faults.Kinds = append(r.faults.Kinds, "no_writable_broker") // for topics that have no other broker
}

func drain(on bool) step {
	return func(r *run) {
		check(r, r.api(r.healthy, "POST", "trine/v1/nodes/drain", map[string]any{"node": r.disturbed, "back": !on}, nil))
	}
}

func eraseDisk(r *run) {
	for _, entry := range nodes.Must(os.ReadDir(r.Node(r.disturbed)))(r) {
		check(r, os.RemoveAll(filepath.Join(r.Node(r.disturbed), entry.Name())))
	}
}

func electReplacedDisks(r *run) {
	r.awaitNodes()
	site.Eventually(r.T, func() error {
		_, err := r.tryTrine(r.healthy, "stream", "elect", "--replaced-disks", "--yes")
		return err
	})
}

func nodeName(node int) string { return fmt.Sprintf("node-%d.test", node) }

// useNames makes the nodes find each other by names, whose addresses never change, as in a stale DNS cache.
// Of two nodes, the one with the lower ID connects to the other, so the last node is the hardest to find.
func useNames(r *run) {
	r.disturbed = len(allNodes)
	hosts := "127.0.0.1 localhost\n"
	for _, node := range allNodes {
		host, process := r.host(node), r.Nodes[node-1]
		hosts += host + " " + nodeName(node) + "\n"
		peers := launch.Peers(node, len(allNodes), func(peer int) string { return launch.Address(nodeName(peer), "listen") })
		process.Args[slices.Index(process.Args, "--peers")+1] = strings.Join(peers, ",")
		process.Args = append(process.Args, "--advertise", nodeName(node), "--rocketmq-advertise", host, "--stream-advertised-host", host,
			"--kafka-advertised-listeners", "PLAINTEXT://"+launch.Address(host, "kafka"))
	}
	file := filepath.Join(r.Data, "hosts")
	check(r, os.WriteFile(file, []byte(hosts), 0o644))
	restore := nodes.Must(nodes.ReplaceFile("/etc/hosts", file))(r)
	r.Cleanup(func() { check(r, restore()) })
}

func renumber(r *run) {
	process, former := r.Nodes[r.disturbed-1], r.host(r.disturbed)
	address := nodes.Must(r.Network.Renumber(r.disturbed))(r)
	for i, arg := range process.Args {
		process.Args[i] = strings.ReplaceAll(arg, former, address)
	}
	process.HTTP = launch.Address(address, "http")
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hosts[r.disturbed-1] = address
}

// previousRelease is the commit of release 0.13.0.
const previousRelease = "37acdd4d"

func usePreviousRelease(r *run) {
	r.disturbed = 1
	r.Nodes[0].Program = nodes.BuildRelease(r.T, previousRelease)
}
