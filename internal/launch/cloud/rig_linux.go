package cloud

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"trine/internal/launch"
	"trine/internal/launch/cgroup"
	"trine/internal/launch/netns"
)

const (
	iptables = "iptables-legacy" // some kernels have the NFQUEUE target, but not its counterpart in nftables
	// dirtyExpiry is the age at which Linux writes dirty pages by default.
	dirtyExpiry = 30 * time.Second
)

// Rig is a set of emulated machines for nodes that are numbered from 1.
//
// For scripts, its directory has a subdirectory for each node, such as 1. There, volume/data is the data directory, and
// a process joins the node's limits by writing its ID to each file that matches cgroup*/cgroup.procs.
type Rig struct {
	dir       string
	config    Config
	volumes   []*emulator // by node
	emulators []*emulator // also that of the network
	groups    []*cgroup.Group
	cleanups  []func() error
	filtered  bool // the rules of a network fault exist
	shaped    bool // the queues of a slow link exist
}

// Available returns an error that lists what this machine lacks for a Rig with a file system, if anything.
func Available(fileSystem string) error {
	if mkfsOptions[fileSystem] == nil {
		return fmt.Errorf("unknown file system %q (use ext4 or xfs)", fileSystem)
	}
	var missing []string
	if os.Geteuid() != 0 {
		missing = append(missing, "root privileges (use sudo)")
	}
	mkfsPackage := map[string]string{"ext4": "e2fsprogs 1.47 or later", "xfs": "xfsprogs"}[fileSystem]
	for _, tool := range [][2]string{{iptables, "iptables"}, {"unshare", "util-linux"}, {"mkfs." + fileSystem, mkfsPackage}} {
		if _, err := exec.LookPath(toolPath(tool[0])); err != nil {
			missing = append(missing, fmt.Sprintf("%s (install %s)", tool[0], tool[1]))
		}
	}
	for _, device := range [][2]string{{"/dev/fuse", "fuse"}, {"/dev/loop-control", "loop"}} {
		if _, err := os.Stat(device[0]); err != nil {
			missing = append(missing, fmt.Sprintf("%s (run modprobe %s)", device[0], device[1]))
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("emulated cloud volumes require %s", strings.Join(missing, " and "))
	}
	return netns.Available()
}

// New creates the machines in dir, whose contents it deletes. Their volumes and network are unlimited until
// [Rig.SetLimited] is called. The process must have called [netns.IsolateWithMounts], and can have one Rig at a time.
func New(ctx context.Context, dir string, config Config) (*Rig, error) {
	if err := errors.Join(Available(config.FileSystem), netns.CheckPrivate()); err != nil {
		return nil, err
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	r := &Rig{dir: dir, config: config}
	if err := r.build(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("failed to emulate cloud machines: %w", err), r.Close())
	}
	return r, nil
}

func (r *Rig) build(ctx context.Context) error {
	if err := os.RemoveAll(r.dir); err != nil {
		return err
	}
	r.onClose(func() error { return os.RemoveAll(r.dir) })
	for node := 1; node <= r.config.Nodes; node++ {
		if err := os.MkdirAll(r.path(node, ""), 0o750); err != nil {
			return err
		}
		e, err := r.addEmulator(ctx, fmt.Sprint("volume-", node), r.path(node, "backing"))
		if err != nil {
			return err
		}
		r.volumes = append(r.volumes, e)
	}
	if r.config.Nodes > 1 {
		if err := r.delayNetwork(ctx); err != nil {
			return err
		}
	}
	for node := 1; node <= r.config.Nodes; node++ {
		if err := r.mountVolume(node); err != nil {
			return err
		}
		if err := r.addGroup(node); err != nil {
			return err
		}
	}
	r.expireDirtyPages()
	if r.config.Degradable {
		return r.prepareFaults()
	}
	return nil
}

func (r *Rig) addGroup(node int) error {
	group, err := cgroup.New(r.config.Memory)
	if err != nil {
		return err
	}
	r.groups = append(r.groups, group)
	r.onClose(func() error { return retryBusy(group.Remove) })
	if r.config.Degradable {
		if err := group.Extend(); err != nil {
			return err
		}
	}
	for i, dir := range group.Dirs() {
		if err := os.Symlink(dir, r.path(node, fmt.Sprint("cgroup", i))); err != nil {
			return err
		}
	}
	return nil
}

func (r *Rig) addEmulator(ctx context.Context, name, backingFile string) (*emulator, error) {
	e, err := startEmulator(ctx, "the emulator "+name, filepath.Join(r.dir, name+".log"), emulatorSpec{Config: r.config, BackingFile: backingFile})
	if err != nil {
		return nil, err
	}
	r.emulators = append(r.emulators, e)
	r.onClose(func() error { e.stop(); return nil })
	return e, nil
}

func (r *Rig) delayNetwork(ctx context.Context) error {
	if _, err := r.addEmulator(ctx, "network", ""); err != nil {
		return err
	}
	// Otherwise, a client could get one of the delayed ports as its local port.
	reserved := strings.ReplaceAll(r.config.PeerPorts, ":", "-")
	if err := os.WriteFile("/proc/sys/net/ipv4/ip_local_reserved_ports", []byte(reserved), 0); err != nil {
		return err
	}
	for _, prefix := range []string{"127.0.0.0/8", "127.0.0.1"} { // CUBIC is the default of most machines, but not of all
		route := "route replace local " + prefix + " dev lo table local src 127.0.0.1 congctl cubic"
		if err := run("ip", strings.Fields(route)...); err != nil {
			return err
		}
	}
	rule := queueRule(r.config.PeerPorts)
	if err := run(iptables, append([]string{"-w", "-A"}, rule...)...); err != nil {
		return fmt.Errorf("delay packets (the kernel needs the iptables modules NFQUEUE and multiport): %w", err)
	}
	r.onClose(func() error { return run(iptables, append([]string{"-w", "-D"}, rule...)...) })
	return nil
}

// expireDirtyPages imitates Linux's default on a machine that keeps dirty pages for longer. It skips busy volumes,
// whose pages are written earlier anyway.
func (r *Rig) expireDirtyPages() {
	setting, _ := os.ReadFile("/proc/sys/vm/dirty_expire_centisecs")
	if n, _ := strconv.Atoi(string(bytes.TrimSpace(setting))); time.Duration(n)*10*time.Millisecond <= dirtyExpiry {
		return
	}
	stop := make(chan struct{})
	var running sync.WaitGroup
	for i, volume := range r.volumes {
		running.Go(func() {
			for {
				before := volume.bytesWritten.Load()
				select {
				case <-stop:
					return
				case <-time.After(dirtyExpiry):
				}
				if volume.bytesWritten.Load()-before < int64(r.config.Memory/10) {
					_ = syncFileSystem(r.DataDir(i + 1)) // Check reports a failed volume
				}
			}
		})
	}
	r.onClose(func() error {
		close(stop)
		running.Wait()
		return nil
	})
}

func (r *Rig) onClose(f func() error) { r.cleanups = append(r.cleanups, f) }

// Close removes the machines and their data. Their processes must have been killed.
func (r *Rig) Close() (err error) {
	r.SetLimited(false)
	for _, cleanup := range slices.Backward(r.cleanups) {
		err = errors.Join(err, cleanup())
	}
	r.cleanups = nil
	return err
}

func (r *Rig) path(node int, name string) string {
	return filepath.Join(r.dir, strconv.Itoa(node), name)
}

// Dir returns the directory that contains a subdirectory for each node.
func (r *Rig) Dir() string { return r.dir }

// DataDir returns a directory on a node's volume, which is empty at first.
func (r *Rig) DataDir(node int) string { return r.path(node, "volume/data") }

// Attach makes a process run within a node's limits.
func (r *Rig) Attach(node int, p *launch.Process) { r.groups[node-1].Attach(p) }

// SetLimited turns the limits of the volumes and the delay of the network on or off. Setup is faster without them.
func (r *Rig) SetLimited(limited bool) {
	for _, e := range r.emulators {
		e.limited.Store(limited)
	}
}

// Usage returns the mean work of the volumes so far.
func (r *Rig) Usage() (mean Usage) {
	n := float64(len(r.volumes))
	for _, v := range r.volumes {
		mean.BytesWritten += float64(v.bytesWritten.Load()) / n
		mean.BytesRead += float64(v.bytesRead.Load()) / n
		mean.Writes += float64(v.writes.Load()) / n
		mean.Reads += float64(v.reads.Load()) / n
		mean.Flushes += float64(v.flushes.Load()) / n
	}
	return mean
}

// TakeLateness returns the longest time by which an operation or a packet was overdue since the previous call.
func (r *Rig) TakeLateness() (worst time.Duration) {
	for _, e := range r.emulators {
		worst = max(worst, time.Duration(e.lateness.Swap(0)))
	}
	return worst
}

// Sync writes the dirty pages of all volumes.
func (r *Rig) Sync() error { return r.eachVolume(syncFileSystem) }

// Evict writes the files of all volumes, and removes them from the page cache.
func (r *Rig) Evict() error { return errors.Join(r.Sync(), r.eachVolume(evictFiles)) }

func (r *Rig) eachVolume(f func(dir string) error) error {
	var group errgroup.Group
	for i := range r.volumes {
		group.Go(func() error { return f(r.DataDir(i + 1)) })
	}
	return group.Wait()
}

// Check returns an error if an emulator has exited, or if a node has run out of memory.
func (r *Rig) Check() (err error) {
	for _, e := range r.emulators {
		err = errors.Join(err, e.check())
	}
	for i, group := range r.groups {
		if group.OutOfMemory() {
			err = errors.Join(err, fmt.Errorf("node %d exceeded its memory limit of %d MiB", i+1, r.config.Memory>>20))
		}
	}
	return err
}

func run(tool string, args ...string) error {
	if out, err := exec.Command(toolPath(tool), args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w: %s", tool, strings.Join(args, " "), err, bytes.TrimSpace(out))
	}
	return nil
}

// toolPath prefers /usr/sbin, which the PATH of an unprivileged user lacks.
func toolPath(tool string) string {
	if path, err := exec.LookPath("/usr/sbin/" + tool); err == nil {
		return path
	}
	return tool
}
