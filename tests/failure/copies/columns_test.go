//go:build full

package copies

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"trine/tests/migration/standby/site"
	"trine/tests/support/nodes"
)

// column is one way to copy or replace the state of a cluster with three nodes.
type column struct {
	name        string
	targetNodes int      // the size of the second cluster, if there is one
	only        protocol // if set, the column applies only to the rows of this protocol
	// newClients is set if the manual tells users to restart their clients after this kind of copy.
	newClients bool

	prepare    []step // before the rows begin
	afterBuild []step // before the rows start their timers
	beforeLag  []step // before the rows write what a promotion loses
	copy       []step
}

type step func(*run)

var columns = []column{
	{name: "control"},
	{name: "idle", afterBuild: []step{idle}},
	{name: "restart", copy: []step{restart(syscall.SIGTERM)}},
	{name: "restart-after-kill", copy: []step{restart(syscall.SIGKILL)}},
	{name: "restart-from-checkpoints", afterBuild: []step{idle}, copy: []step{restart(syscall.SIGKILL)}},
	{name: "restart-twice", copy: []step{restart(syscall.SIGKILL), restart(syscall.SIGTERM)}},
	{name: "failover", afterBuild: []step{leadOnFirstNode}, copy: []step{leadOnFirstNode, stopFirstNode(syscall.SIGKILL)}},
	{name: "failover-graceful", afterBuild: []step{leadOnFirstNode}, copy: []step{leadOnFirstNode, stopFirstNode(syscall.SIGTERM)}},
	{name: "empty-disks", afterBuild: []step{idle}, copy: []step{replaceDisk(1), replaceDisk(2), replaceDisk(3)}},
	{name: "recovery", afterBuild: []step{idle}, copy: []step{recoverFirstNode}},
	{name: "mode-change", copy: []step{changeModes}},
	{name: "mode-change-and-back", copy: []step{changeModes, changeModes, restart(syscall.SIGTERM)}},
	{name: "restore", targetNodes: 3, newClients: true, copy: []step{backUpAndRestore}},
	{name: "restore-and-restart", targetNodes: 1, newClients: true, copy: []step{backUpAndRestore, restart(syscall.SIGKILL)}},
	{name: "switch", targetNodes: 3, prepare: []step{follow}, copy: []step{switchToTarget}},
	{name: "switch-after-initial-copy", targetNodes: 1, copy: []step{follow, switchToTarget}},
	{name: "switch-and-restart", targetNodes: 1, prepare: []step{follow}, copy: []step{switchToTarget, restart(syscall.SIGTERM)}},
	{name: "switch-and-back", targetNodes: 1, prepare: []step{follow}, copy: []step{switchToTarget, switchToSource}},
	{name: "selection", targetNodes: 1, afterBuild: []step{followSelection}, copy: []step{switchToTarget}},
	{name: "selection-and-back", targetNodes: 1, afterBuild: []step{followSelection}, copy: []step{switchToTarget, switchToSource}},
	{name: "promotion", targetNodes: 3, prepare: []step{follow}, beforeLag: []step{pauseLink}, copy: []step{promote}},
	{name: "promotion-and-rejoin", targetNodes: 1, prepare: []step{follow}, beforeLag: []step{pauseLink},
		copy: []step{promote, rejoin, switchToSource}},
	{name: "migration-kafka", targetNodes: 3, only: kafka, newClients: true, copy: []step{migrate("kafka://")}},
	{name: "migration-rabbitmq", targetNodes: 3, only: rabbitMQ, newClients: true, copy: []step{migrate("amqp://", "--vhost", "/")}},
	{name: "failover-with-default-replicas", prepare: []step{stopMirroring}, afterBuild: []step{replicateByDefault, leadOnFirstNode},
		copy: []step{leadOnFirstNode, stopFirstNode(syscall.SIGKILL)}},
}

func (col column) Name() string { return col.name }

func (col column) includes(r row) bool {
	return (col.only == 0 || col.only == r.protocol) && !exceptions.Omit(r.name, col.name)
}

// streams returns the replicated logs of the source, as its last node sees them.
func (r *run) streams() (nodes.Status, error) {
	var status nodes.Status
	last := nodes.Cluster{Hosts: r.source.Hosts[len(r.source.Hosts)-1:]}
	return status, last.API("GET", "guest:guest", "trine/v1/streams", "", &status.Streams)
}

func (r *run) awaitHealthy(s *site.Site) { s.Run(r.T, "status", "--wait", site.Timeout.String()) }

// idle waits until the nodes have written checkpoints, and freed what they keep in memory only for active logs.
func idle(*run) { time.Sleep(13 * time.Second) }

func restart(signal syscall.Signal) step {
	return func(r *run) {
		if err := r.current.Nodes.Stop(signal, site.Timeout); signal != syscall.SIGKILL {
			check(r, err)
		}
		r.current.Restart(r.T)
		r.awaitHealthy(r.current)
	}
}

// leadOnFirstNode makes node 1 the leader of all logs, including the internal ones, so that its failure affects all rows.
func leadOnFirstNode(r *run) {
	site.Eventually(r.T, func() error {
		status, err := r.streams()
		for _, s := range status.Streams {
			if s.Leader != 1 && len(s.Members) == 3 {
				err = errors.Join(err, fmt.Errorf("node %d leads %s", s.Leader, s.Name), r.source.Move(url.QueryEscape(s.Name), 1, 2, 3))
			}
		}
		return err
	})
	r.awaitHealthy(r.source)
}

func stopFirstNode(signal syscall.Signal) step {
	return func(r *run) {
		_ = r.source.Nodes[:1].Stop(signal, site.Timeout) // reports SIGKILL as an error
		r.stopped = append(r.stopped, 1)
		r.mu.Lock()
		r.hosts = r.source.Hosts[1:]
		r.mu.Unlock()
		site.Eventually(r.T, func() error {
			status, err := r.streams()
			for _, s := range status.Streams {
				if s.Leader <= 1 && len(s.Members) == 3 {
					err = fmt.Errorf("%s has no new leader", s.Name)
				}
			}
			return err
		})
	}
}

func replaceDisk(node int) step {
	return func(r *run) {
		process := r.source.Nodes[node-1]
		process.Signal(syscall.SIGTERM)
		check(r, process.Wait(context.Background()))
		check(r, os.RemoveAll(r.source.Node(node)))
		r.source.Restart(r.T)
		r.source.Until(r.T, node, r.source.Whole)
		r.awaitHealthy(r.source)
	}
}

// recoverFirstNode loses two of the three disks while all replicas are in sync, and rebuilds the cluster from the third.
func recoverFirstNode(r *run) {
	r.source.Until(r.T, 1, r.source.Whole)
	r.source.Nodes[1:].Kill()
	check(r, r.source.Nodes[:1].Stop(syscall.SIGTERM, site.Timeout))
	check(r, errors.Join(os.RemoveAll(r.source.Node(2)), os.RemoveAll(r.source.Node(3))))
	nodes.Must(nodes.Trine("node", "recover", "--lost", "2,3", "--data", r.source.Node(1), "--yes"))(r)
	r.source.Restart(r.T)
	r.source.Until(r.T, 1, r.source.Whole)
	r.awaitHealthy(r.source)
}

// changeModes changes every queue and partition of the rows from Raft to in-sync replicas, or the other way around.
func changeModes(r *run) {
	wanted := map[string]string{}
	for _, s := range nodes.Must(r.streams())(r).Streams {
		if strings.Contains(s.Name, prefix) {
			if wanted[s.Name] = "majority"; s.Mode == "majority" {
				wanted[s.Name] = "insync"
			}
			check(r, r.source.API("PATCH", "guest:guest", "trine/v1/streams?name="+url.QueryEscape(s.Name),
				fmt.Sprintf(`{"mode":%q,"copies":3}`, wanted[s.Name]), nil))
		}
	}
	site.Eventually(r.T, func() error {
		status, err := r.streams()
		for _, s := range status.Streams {
			if mode, ok := wanted[s.Name]; ok && (s.Mode != mode || s.Changing) {
				err = fmt.Errorf("%s has the mode %s (changing: %t), want %s", s.Name, s.Mode, s.Changing, mode)
			}
		}
		return err
	})
	r.awaitHealthy(r.source)
}

// stopMirroring leaves the classic queues of the rows with one replica.
func stopMirroring(r *run) { r.source.Run(r.T, "policy", "delete", "mirrored") }

func replicateByDefault(r *run) { r.source.Run(r.T, "cluster", "replicas", "3") }

func backUpAndRestore(r *run) {
	file := filepath.Join(r.TempDir(), "all.trinebackup")
	r.source.Run(r.T, "backup", "create", file)
	r.source.Kill()
	r.target.Run(r.T, "backup", "restore", file)
	r.moveClients(r.target)
}

func follow(r *run) { r.target.Follow(r.T, r.source) }

func followSelection(r *run) {
	r.target.Follow(r.T, r.source, "--topic", "*"+prefix+"*", "--queue", prefix+"*")
}

func (r *run) switchTo(standby, primary *site.Site) {
	standby.AwaitCopied(r.T)
	standby.Run(r.T, "link", "switch", site.Link, "--timeout", site.Timeout.String())
	primary.AwaitPhase(r.T, "standby")
	r.moveClients(standby)
}

func switchToTarget(r *run) { r.switchTo(r.target, r.source) }
func switchToSource(r *run) { r.switchTo(r.source, r.target) }

// pauseLink lets the standby catch up first. It copies positions and acknowledgments after the messages, and some of
// them only once per second.
func pauseLink(r *run) {
	r.target.AwaitCopied(r.T)
	time.Sleep(1500 * time.Millisecond)
	r.target.AwaitCopied(r.T)
	r.target.AwaitCopied(r.T)
	r.target.Run(r.T, "link", "pause", site.Link)
}

func promote(r *run) {
	r.source.Kill()
	r.target.Run(r.T, "link", "promote", site.Link, "--yes", "--skip", "0") // the rows compare offsets
	r.moveClients(r.target)
}

func rejoin(r *run) {
	r.source.Restart(r.T)
	r.source.AwaitPhase(r.T, "fenced")
	r.source.Run(r.T, "link", "rejoin", site.Link, "--yes")
}

// migrate treats the source as a Kafka or RabbitMQ cluster. The source keeps running, as the manual recommends.
func migrate(scheme string, flags ...string) step {
	return func(r *run) {
		r.target.Feed(r.T, "guest\n", append([]string{"link", "create", site.Link, "--from", scheme + r.source.Hosts[0],
			"--from-user", "guest"}, flags...)...)
		r.target.AwaitCopied(r.T)
		r.moveClients(r.target)
		r.target.Run(r.T, "link", "cutover", site.Link, "--yes", "--force", "--timeout", site.Timeout.String())
	}
}
