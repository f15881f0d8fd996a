package drill

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"trine/internal/journal/vfs"
	"trine/internal/launch"
	"trine/internal/launch/cgroup"
	"trine/internal/launch/machine"
	"trine/internal/launch/netns"
	"trine/internal/node/secret"
)

// restartMax is how long a process may take to open its ports.
const restartMax = time.Minute

// soakCluster is a local cluster whose nodes run on the hosts of a test network, without proxies.
type soakCluster struct {
	*local
	network  *netns.Network
	machines [maxNodes + 1]*machine.Machine // nil if file system images are unavailable
	cgroups  [maxNodes + 1]*cgroup.Group    // nil if control groups are unavailable
	args     [maxNodes + 1][]string
	endings  [maxNodes + 1][]soakFault // see soakPlan.endings; Start removes the first

	flushDelay time.Duration // of a healthy disk
}

func startSoakCluster(ctx context.Context, program, dir string, p *soakPlan, progress func(line string)) (*soakCluster, error) {
	secretFile := filepath.Join(dir, "secret")
	if err := os.WriteFile(secretFile, []byte(secret.New()), 0o600); err != nil {
		return nil, err
	}
	size := p.topology.size()
	network, err := netns.New(netns.Config{Hosts: size})
	if err != nil {
		return nil, err
	}
	c := &soakCluster{network: network, flushDelay: p.flushDelay}
	base, _, _ := strings.Cut(network.Subnet(), "/")
	if c.local, err = newLocal(base, setup{topology: p.topology, diskFaults: true, mqtt: true, replicated: true}); err != nil {
		network.Close()
		return nil, err
	}
	c.dir, c.joined = dir, size
	for _, n := range firstNodes(size) {
		peers := launch.Peers(n, size, func(peer int) string { return launch.Address(network.IP(peer), "listen") })
		c.procs[n] = network.Attach(n, c.process(program, dir, n, peers, []string{
			"--secret-file", secretFile, "--loopback-users", "none", "--anonymous-from", network.Subnet(),
			"--unsafe-clock-offset", clockFile(dir, n),
			"--event-loops", fmt.Sprint(p.eventLoops[n-1]),
			"--kafka-settings", fmt.Sprintf("group.consumer.session.timeout.ms=%d,group.consumer.heartbeat.interval.ms=1000",
				soakGroupTimeout.Milliseconds())}))
		memory := c.limitMemory(n, cmp.Or(p.memory, soakMemory))
		progress(fmt.Sprintf("Memory of node %d: %s", n, memory))
		c.args[n], c.endings[n] = c.procs[n].Args, p.endings(n)
		volume := c.addMachine(n)
		progress(fmt.Sprintf("Volume of node %d: %s", n, volume))
		if err := errors.Join(c.healDisk(n), c.setClock(n, 0), c.Start(n)); err != nil {
			c.Close()
			return nil, err
		}
	}
	if _, err := serving(ctx, c, restartMax); err != nil {
		return nil, err
	}
	return c, nil
}

// Start starts a node. If it has no machine and is going to lose its unflushed writes, it keeps them in its memory.
func (c *soakCluster) Start(node int) error {
	p := c.procs[node]
	p.Args = c.args[node]
	if next := c.endings[node]; len(next) > 0 {
		c.endings[node] = next[1:]
		if c.machines[node] == nil && next[0].losesUnflushedWrites() {
			p.Args = append(slices.Clone(p.Args), "--unsafe-volatile-writes")
		}
	}
	return p.Start()
}

// Close kills the nodes and removes their machines, their control groups and the network.
func (c *soakCluster) Close() {
	c.local.Close()
	for _, m := range c.machines {
		if m != nil {
			m.Close()
		}
	}
	for _, g := range c.cgroups {
		if g != nil {
			g.Close()
		}
	}
	c.network.Close()
}

// healDisk ends any fault of a node's disk.
func (c *soakCluster) healDisk(node int) error { return c.SetDisk(node, c.flushDelay.String()) }

// inject applies a fault, and returns the function that ends it.
func (c *soakCluster) inject(f *soakFault) (repair func(context.Context) error, err error) {
	switch f.kind {
	case faultKill:
		c.end(f.nodes, syscall.SIGKILL)
		return func(ctx context.Context) error { return c.restart(ctx, f.nodes) }, nil
	case faultTerm:
		c.end(f.nodes, syscall.SIGTERM)
		return func(ctx context.Context) error { return c.restart(ctx, f.nodes) }, nil
	case faultPower: // a machine without power does not close its connections
		heal, err := c.network.Inject(c.paths(f), netns.Fault{Partition: true})
		err = errors.Join(err, c.cutPower(f.nodes))
		return func(ctx context.Context) error { return errors.Join(heal(), c.remountAndRestart(ctx, f.nodes)) }, err
	case faultVolume:
		return func(ctx context.Context) error { return c.remountAndRestart(ctx, f.nodes) }, c.failVolume(f.nodes[0])
	case faultClock:
		return func(context.Context) error { return c.setClock(f.clockNode, 0) }, c.setClock(f.clockNode, f.clockOffset)
	case faultPause:
		c.Signal(f.nodes[0], syscall.SIGSTOP)
		return func(context.Context) error { c.Signal(f.nodes[0], syscall.SIGCONT); return nil }, nil
	case faultDiskStall:
		return func(context.Context) error { return c.healDisk(f.nodes[0]) }, c.SetDisk(f.nodes[0], vfs.StalledDisk)
	case faultDiskSlow:
		return func(context.Context) error { return c.healDisk(f.nodes[0]) }, c.SetDisk(f.nodes[0], slowFlush.String())
	}
	effect := netns.Fault{Delay: f.delay, Loss: f.loss, MaxPacket: f.maxPacket}
	effect.Partition = effect == netns.Fault{}
	heal, err := c.network.Inject(c.paths(f), effect)
	return func(context.Context) error { return heal() }, err
}

// paths returns the network paths that a fault affects.
func (c *soakCluster) paths(f *soakFault) []netns.Path {
	others := c.network.Others(f.nodes...)
	switch {
	case f.kind == faultPower || f.kind == faultUnplug:
		return netns.Between(f.nodes, append(others, netns.Caller))
	case f.kind == faultCutInbound || f.direction == inbound:
		return netns.OneWay(others, f.nodes)
	case f.kind == faultCutOutbound || f.direction == outbound:
		return netns.OneWay(f.nodes, others)
	case f.kind == faultCutOneWay:
		return netns.OneWay([]int{f.peer}, f.nodes)
	case f.kind == faultCutPair:
		return netns.Between([]int{f.peer}, f.nodes)
	case f.kind == faultPoorNetwork:
		return netns.OneWay(others, others)
	}
	return netns.Between(f.nodes, others)
}

func (c *soakCluster) end(nodes []int, s syscall.Signal) {
	var processes launch.Cluster
	for _, n := range nodes {
		processes = append(processes, c.procs[n])
	}
	_ = processes.Stop(s, endMax) // the soak test judges messages and logs, not exit codes
}

// restart starts nodes and waits until their HTTP ports are open. It does not wait until they are ready, because the
// time until then counts against the broker.
func (c *soakCluster) restart(ctx context.Context, nodes []int) error {
	for _, n := range nodes {
		if err := c.Start(n); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, restartMax)
	defer cancel()
	for _, n := range nodes {
		for {
			conn, err := (&net.Dialer{Timeout: 200 * time.Millisecond}).DialContext(ctx, "tcp", c.Address(n, HTTP))
			if err == nil {
				conn.Close()
				break
			}
			if sleep(ctx, 50*time.Millisecond); ctx.Err() != nil || c.Gone(n) {
				return fmt.Errorf("node %d did not restart: %w", n, err)
			}
		}
	}
	return nil
}

// crashes returns the nodes' unexpected exits, and the first panic or data race in each log.
func (c *soakCluster) crashes() (found []string) {
	for _, n := range c.Crashed() {
		found = append(found, fmt.Sprintf("node %d exited unexpectedly", n))
	}
	for _, n := range firstNodes(c.joined) {
		if g := c.cgroups[n]; g != nil && g.OutOfMemory() {
			found = append(found, fmt.Sprintf("node %d exceeded its memory limit and was killed", n))
		}
		if problem := scanLog(c.procs[n].Log); problem != "" {
			found = append(found, problem)
		}
	}
	return found
}

// scanLog returns the location and text of the first panic or race report in a log, or "" if there is none.
func scanLog(name string) string {
	f, err := os.Open(name)
	if err != nil {
		return err.Error()
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, 16<<20)
	for number := 1; lines.Scan(); number++ {
		for _, prefix := range []string{"WARNING: DATA RACE", "panic: ", "fatal error: "} {
			if strings.HasPrefix(lines.Text(), prefix) {
				return fmt.Sprintf("%s:%d: %s", name, number, lines.Text())
			}
		}
	}
	if err := lines.Err(); err != nil {
		return fmt.Sprintf("read %s: %v", name, err)
	}
	return ""
}
