package cgroup

import (
	"errors"
	"fmt"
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
}

// New creates a group with a limit in bytes. The caller must call Close.
func New(limit int) (*Group, error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return nil, fmt.Errorf("failed to create a memory cgroup: %w", err)
	}
	// In version 2, a group that contains processes cannot have children with limits.
	parent, limitFile, swapFile, events := root, "memory.max", "memory.swap.max", "memory.events"
	if _, rest, isVersion1 := strings.Cut(string(own), ":memory:"); isVersion1 {
		path, _, _ := strings.Cut(rest, "\n")
		parent = filepath.Join(root, "memory", path)
		if _, err := os.Stat(parent); err != nil {
			parent = filepath.Join(root, "memory") // a container sees its own group as the root
		}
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

func (g *Group) set(file string, value int) error {
	f, err := os.OpenFile(filepath.Join(g.dir, file), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(strconv.Itoa(value))
	return errors.Join(err, f.Close())
}

// Prefix returns the start of a command line that runs its remainder in the group. The program is in the group from its
// first instruction, so it can read its own limit.
func (g *Group) Prefix() []string {
	return []string{"sh", "-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, g.dir}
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

// Dir returns the group's directory in the cgroup file system.
func (g *Group) Dir() string { return g.dir }

// Remove removes the group. It fails with EBUSY until all of its processes have exited.
func (g *Group) Remove() error { return os.Remove(g.dir) }

// Close is like Remove, but ignores the error.
func (g *Group) Close() { _ = g.Remove() }
