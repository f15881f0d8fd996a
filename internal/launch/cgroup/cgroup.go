package cgroup

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"trine/internal/launch"
)

const root = "/sys/fs/cgroup"

// Group is a control group with a memory limit and no swap.
type Group struct {
	dir    string
	events string // the file that counts out-of-memory kills

	cpuDir, unifiedDir string // set by Extend; in version 2, both equal dir
}

// New creates a group with a limit in bytes. The caller must call Close.
func New(limit int) (*Group, error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return nil, fmt.Errorf("failed to create a memory cgroup: %w", err)
	}
	// In version 2, a group that contains processes cannot have children with limits.
	parent, limitFile, swapFile, events := root, "memory.max", "memory.swap.max", "memory.events"
	if dir, isVersion1 := version1Dir(string(own), "memory"); isVersion1 {
		parent = dir
		limitFile, swapFile, events = "memory.limit_in_bytes", "memory.swappiness", "memory.oom_control"
	}
	dir, err := os.MkdirTemp(parent, "trine-")
	if err != nil {
		return nil, fmt.Errorf("failed to create a memory cgroup: %w", err)
	}
	g := &Group{dir: dir, events: events}
	if err := g.set(limitFile, limit); err != nil {
		g.Close()
		return nil, fmt.Errorf("failed to set the limit of a memory cgroup: %w", err)
	}
	_ = g.set(swapFile, 0) // a kernel without swap lacks the file
	return g, nil
}

// version1Dir returns the directory of the caller's group for a controller, if that controller uses version 1. The
// argument own is the contents of /proc/self/cgroup.
func version1Dir(own, controller string) (dir string, found bool) {
	for line := range strings.Lines(own) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) < 3 || !slices.Contains(strings.Split(fields[1], ","), controller) {
			continue
		}
		dir = filepath.Join(root, controller, fields[2])
		if _, err := os.Stat(dir); err != nil {
			dir = filepath.Join(root, controller) // a container sees its own group as the root
		}
		return dir, true
	}
	return "", false
}

// Extend prepares the group for [Group.LimitCPU] and [Group.SocketMatch]. Call it before any process joins the group.
// In version 1, it creates groups in two more hierarchies.
func (g *Group) Extend() error {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return fmt.Errorf("failed to create a CPU cgroup: %w", err)
	}
	parent, isVersion1 := version1Dir(string(own), "cpu")
	if !isVersion1 {
		g.cpuDir, g.unifiedDir = g.dir, g.dir
		return nil
	}
	if g.cpuDir, err = os.MkdirTemp(parent, "trine-"); err != nil {
		return fmt.Errorf("failed to create a CPU cgroup: %w", err)
	}
	if g.unifiedDir, err = os.MkdirTemp(filepath.Join(root, "unified"), "trine-"); err != nil {
		return fmt.Errorf("failed to create a cgroup of version 2: %w", err)
	}
	return nil
}

// LimitCPU sets the group's quota to a number of cores, with the kernel's default period. A value of 0 removes it.
func (g *Group) LimitCPU(cores float64) error {
	const period = 100_000 // microseconds
	file, quota := "cpu.cfs_quota_us", "-1"
	if g.cpuDir == g.dir {
		file, quota = "cpu.max", "max"
	}
	if cores > 0 {
		quota = strconv.Itoa(int(math.Round(cores * period)))
	}
	if err := write(filepath.Join(g.cpuDir, file), quota); err != nil {
		return fmt.Errorf("failed to limit a cgroup to %g cores: %w", cores, err)
	}
	return nil
}

// SocketMatch returns an nftables expression that matches the sockets that the group's processes have created.
func (g *Group) SocketMatch() string {
	return fmt.Sprintf("socket cgroupv2 level 1 %q", strings.TrimPrefix(g.unifiedDir, root+"/"))
}

func (g *Group) set(file string, value int) error {
	return write(filepath.Join(g.dir, file), strconv.Itoa(value))
}

func write(path, value string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(value)
	return errors.Join(err, f.Close())
}

// Prefix returns the start of a command line that runs its remainder in the group. The program is in the group from its
// first instruction, so it can read its own limit.
func (g *Group) Prefix() (command []string) {
	for _, dir := range g.Dirs() {
		command = append(command, "sh", "-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, dir)
	}
	return command
}

// Attach changes the program and the arguments of p so that it runs in the group.
func (g *Group) Attach(p *launch.Process) {
	command := slices.Concat(g.Prefix(), []string{p.Program}, p.Args)
	p.Program, p.Args = command[0], command[1:]
}

// OutOfMemory reports whether the kernel has killed a process of the group for lack of memory.
func (g *Group) OutOfMemory() bool {
	events, _ := os.ReadFile(filepath.Join(g.dir, g.events)) // the file exists until Close
	_, count, found := strings.Cut(string(events), "\noom_kill ")
	return found && !strings.HasPrefix(count, "0")
}

// Dirs returns the group's directory in each hierarchy of the cgroup file system. A process must join all of them.
func (g *Group) Dirs() []string {
	dirs := slices.Compact([]string{g.dir, g.cpuDir, g.unifiedDir})
	return slices.DeleteFunc(dirs, func(dir string) bool { return dir == "" })
}

// Remove removes the group. It fails with EBUSY until all of its processes have exited.
func (g *Group) Remove() error {
	for _, dir := range g.Dirs() {
		if err := os.Remove(dir); err != nil && !errors.Is(err, fs.ErrNotExist) { // an earlier call may have removed it
			return err
		}
	}
	return nil
}

// Close is like Remove, but ignores the error.
func (g *Group) Close() { _ = g.Remove() }
