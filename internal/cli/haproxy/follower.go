package haproxy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"trine/internal/admin"
	"trine/internal/cli/term"
	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/util/atomicfile"
	"trine/internal/util/ctxtime"
	"trine/internal/util/generated"
)

// The sockets of the packaged services.
const (
	NodeSocket   = "/run/trine/" + admin.BalancerSocket
	masterSocket = "/run/haproxy-master.sock"
)

const (
	// followInterval is well below the 10 s after which a new node gets leaders.
	followInterval = 2 * time.Second
	// rejectedPause is long, because HAProxy accepts no connections while it tries to bind a port that is in use.
	rejectedPause = 5 * time.Minute
)

// follower keeps HAProxy's file up to date with the cluster of the local node.
type follower struct {
	file    string
	program string // HAProxy's
	master  master
	cluster func(context.Context) (admin.LocalListeners, error)
	log     *slog.Logger

	known      map[core.NodeID]*admin.ListenerSettings // what each node reported last
	unloaded   bool                                    // HAProxy may be running with an earlier file
	rejected   string                                  // the last configuration that HAProxy failed to load
	rejectedAt time.Time
}

// followCluster runs until the process is interrupted.
func followCluster(file string) error {
	if file == "" {
		return errors.New("--follow requires --output: specify HAProxy's configuration file")
	}
	program, err := exec.LookPath("haproxy")
	if err != nil {
		return fmt.Errorf("--follow requires HAProxy: %w", err)
	}
	f := &follower{file: file, program: program, master: masterSocket, cluster: askNode(NodeSocket),
		log: slog.New(slog.NewTextHandler(term.Stderr, nil))}
	ctx, cancel := term.UntilInterrupted()
	defer cancel()
	var watching sync.WaitGroup
	defer watching.Wait()
	old := &oldWorkers{master: f.master, log: f.log}
	watching.Go(func() { old.watch(ctx) })
	watching.Go(func() { (&machines{master: f.master, log: f.log}).watch(ctx) })
	for last := "starting"; ctx.Err() == nil; _ = ctxtime.Sleep(ctx, followInterval) {
		err := f.update(ctx)
		switch {
		case fmt.Sprint(err) == last || ctx.Err() != nil:
		case errors.Is(err, errNoNode):
			f.log.Info("waiting for the local node", "reason", err)
		case err != nil:
			f.log.Warn("cannot update HAProxy's configuration; keeping the current one", "err", err)
		default:
			f.log.Info("HAProxy's configuration is up to date", "file", file)
		}
		last = fmt.Sprint(err)
	}
	return nil
}

var errNoNode = errors.New("the node is not serving")

// askNode returns a function that gets the cluster's listeners from a node's socket.
func askNode(socket string) func(context.Context) (admin.LocalListeners, error) {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}
	client := &http.Client{Transport: &http.Transport{DialContext: dial}, Timeout: 30 * time.Second}
	return func(ctx context.Context) (cluster admin.LocalListeners, err error) {
		request, err := http.NewRequestWithContext(ctx, "GET", "http://localhost/listeners", nil)
		if err != nil {
			return cluster, err
		}
		response, err := client.Do(request)
		if err != nil {
			return cluster, fmt.Errorf("%w, or runs without load-balancer: %w", errNoNode, errors.Unwrap(err))
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return cluster, fmt.Errorf("%w: %s", errNoNode, response.Status)
		}
		err = json.NewDecoder(io.LimitReader(response.Body, 16<<20)).Decode(&cluster)
		return cluster, err
	}
}

// update generates the configuration, and installs it if it has changed.
func (f *follower) update(ctx context.Context) error {
	content, err := os.ReadFile(f.file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	current := string(content)
	if strings.TrimSpace(current) != "" && !generated.IsIntact(current) {
		return fmt.Errorf("%s was edited, or not written by trine setup; delete it to have it generated again", f.file)
	}
	cluster, err := f.cluster(ctx)
	if err != nil {
		return err
	}
	p, err := f.plan(cluster)
	if err != nil {
		return err
	}
	next := generated.Mark(p.String())
	if next == current && !f.unloaded {
		return nil
	}
	if next == f.rejected && time.Since(f.rejectedAt) < rejectedPause {
		return errRejected
	}
	if next != current {
		if err := f.write(next); err != nil {
			return err
		}
		f.unloaded = true
		f.log.Info("wrote HAProxy's configuration", "file", f.file, "nodes", len(p.nodes), "ports", len(p.frontends))
		for _, warning := range p.warnings {
			f.log.Warn("a node's settings do not fit the load balancer", "detail", warning)
		}
	}
	running, err := f.master.processes()
	if err != nil {
		return fmt.Errorf("HAProxy is not running, or has no master socket: %w", err)
	}
	err = f.master.reload(running)
	if errors.Is(err, errRejected) { // with that file, HAProxy would not start after a reboot
		f.rejected, f.rejectedAt, f.unloaded = next, time.Now(), false
		return errors.Join(err, atomicfile.Write(f.file, []byte(current), 0o644))
	}
	f.unloaded = err != nil
	return err
}

// plan uses the last known settings of the nodes that are down, so that a failure causes no reload.
func (f *follower) plan(cluster admin.LocalListeners) (*plan, error) {
	nodes := slices.DeleteFunc(slices.Clone(cluster.Nodes), func(n admin.NodeListeners) bool { return len(n.Addresses) == 0 })
	at := slices.IndexFunc(nodes, func(n admin.NodeListeners) bool { return n.Node == cluster.Self && n.Settings != nil })
	if at < 0 {
		return nil, fmt.Errorf("node %d has not joined the cluster, or is a witness", cluster.Self)
	}
	self := nodes[at]
	if l := wildcardListener(self.Settings); l != nil {
		return nil, fmt.Errorf("node %d listens on all addresses (--%s %s), so HAProxy cannot use that port; specify only "+
			"the port, such as \":%d\"", self.Node, l.Flag, l.Address, split(l.Address).port)
	}
	known := map[core.NodeID]*admin.ListenerSettings{}
	for i, n := range nodes {
		if last := f.known[n.Node]; n.Settings == nil && last != nil {
			last.BrokerPorts = self.Settings.BrokerPorts // these belong to the cluster
			nodes[i].Settings = last
		}
		known[n.Node] = nodes[i].Settings
	}
	f.known = known
	return newPlan(nodes, options{address: self.Addresses[front.LoadBalancerKey], followed: true})
}

// write replaces the file, unless HAProxy finds an error in the text.
func (f *follower) write(text string) error {
	if err := os.MkdirAll(filepath.Dir(f.file), 0o755); err != nil {
		return err
	}
	staged, err := atomicfile.Stage(f.file, []byte(text), 0o644)
	if err != nil {
		return err
	}
	defer atomicfile.Discard(staged)
	if out, err := exec.Command(f.program, "-c", "-f", staged.Name()).CombinedOutput(); err != nil {
		return fmt.Errorf("HAProxy rejects the new configuration: %w: %s", err, strings.ReplaceAll(string(out), staged.Name(), f.file))
	}
	return atomicfile.Commit(staged, f.file)
}

// Initial returns the file with which HAProxy starts before the follower can ask the cluster.
func Initial(planned []admin.NodeListeners, self core.NodeID) (string, error) {
	p, err := new(follower).plan(admin.LocalListeners{Self: self, Nodes: planned})
	if err != nil {
		return "", err
	}
	return p.String(), nil
}
