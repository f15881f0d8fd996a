package drill

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"syscall"
	"time"

	"trine/internal/launch/cgroup"
	"trine/internal/launch/machine"
)

// failedVolumeRunTime is how long a node can run on a failed volume before it is killed, unless it exits by itself.
const failedVolumeRunTime = time.Second

// soakMemory is the memory limit of each node in bytes.
const soakMemory = 512 << 20

// limitMemory runs a node in a control group. If that is unavailable, only the node itself enforces the limit.
func (c *soakCluster) limitMemory(node, limit int) (description string) {
	p := c.procs[node]
	g, err := cgroup.New(limit)
	if err != nil {
		p.Args = append(p.Args, "--memory-max", fmt.Sprint(limit))
		return fmt.Sprintf("%d MiB, not enforced by the kernel (%v)", limit>>20, err)
	}
	c.cgroups[node] = g
	g.Attach(p)
	return fmt.Sprintf("%d MiB", limit>>20)
}

// addMachine puts a node's data directory on a file system image. It alternates between ext4 and XFS if both are
// available. If neither is, the node simulates the loss of its unflushed writes; see soakCluster.Start.
func (c *soakCluster) addMachine(node int) (description string) {
	fileSystems := []string{"ext4", "xfs"}
	var failures []error
	for i := range fileSystems {
		fileSystem := fileSystems[(node-1+i)%len(fileSystems)]
		m, err := machine.New(dataDir(c.dir, node), fileSystem)
		if err == nil {
			c.machines[node] = m
			m.Attach(c.procs[node])
			return fileSystem + " image"
		}
		failures = append(failures, err)
	}
	return fmt.Sprintf("plain directory with simulated power failures %q", failures)
}

// onMachines calls f for those of the nodes that have a machine.
func (c *soakCluster) onMachines(nodes []int, f func(*machine.Machine) error) (err error) {
	for _, n := range nodes {
		if m := c.machines[n]; m != nil {
			err = errors.Join(err, f(m))
		}
	}
	return err
}

// cutPower kills nodes, and discards their unflushed writes.
func (c *soakCluster) cutPower(nodes []int) error {
	c.end(nodes, syscall.SIGKILL)
	return c.onMachines(nodes, func(m *machine.Machine) error { return errors.Join(m.Detach(), m.Reboot()) })
}

// failVolume detaches the volume of a running node, and returns when the node has exited. The boot ID stays the same.
func (c *soakCluster) failVolume(node int) error {
	err := c.onMachines([]int{node}, (*machine.Machine).Detach)
	ctx, cancel := context.WithTimeout(context.Background(), failedVolumeRunTime)
	defer cancel()
	_ = c.procs[node].Wait(ctx) // an exit with an error is expected, and a panic is found in the log
	c.end([]int{node}, syscall.SIGKILL)
	c.crashed[node].Store(false)
	return err
}

// remountAndRestart ends a power failure or a volume failure.
func (c *soakCluster) remountAndRestart(ctx context.Context, nodes []int) error {
	if err := c.onMachines(nodes, (*machine.Machine).Mount); err != nil {
		return err
	}
	return c.restart(ctx, nodes)
}

func clockFile(dir string, node int) string {
	return filepath.Join(dir, fmt.Sprintf("node-%d.clock", node))
}

// setClock sets how far a node's wall clock is ahead of the right time. The offset also applies after a restart.
func (c *soakCluster) setClock(node int, offset time.Duration) error {
	return replaceFile(clockFile(c.dir, node), offset.String())
}
