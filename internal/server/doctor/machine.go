package doctor

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"trine/internal/cli/term"
	"trine/internal/journal/vfs"
)

const (
	ofDisk   = "disk"
	ofLimits = "limits"
)

const (
	flushes   = 9                     // of which the middle one counts
	flushMax  = 20 * time.Millisecond // what a good disk needs is far below
	filesMin  = 10_000
	roomSmall = 10 // free, in percent
)

// disk looks at the data directory: its room, and how long a flush takes.
func (e *examination) disk() {
	dir := e.Data
	for ; dir != "."; dir = filepath.Dir(dir) { // it is made by the first start
		if _, err := os.Stat(dir); err == nil || dir == filepath.Dir(dir) {
			break
		}
	}
	space, err := vfs.DiskSpace(dir)
	if err != nil {
		e.problem(ofDisk, "choose another directory with --data", "cannot access %s: %v", dir, err)
		return
	}
	free, all := space.Free, space.Total
	switch {
	case free < e.Reserve:
		e.problem(ofDisk, "free up disk space, or enlarge the volume", "%s has only %s free, so the node rejects new messages", dir, term.Size(&free))
	case all > 0 && free*100/all < roomSmall:
		e.warn(ofDisk, "free up disk space, or enlarge the volume", "%s has %s free of %s", dir, term.Size(&free), term.Size(&all))
	default:
		e.ok(ofDisk, "%s has %s free of %s", dir, term.Size(&free), term.Size(&all))
	}
	if what := fleeting[space.Type]; what != "" {
		e.warn(ofDisk, "set --data to a directory on a local disk or a persistent volume", "%s is %s", dir, what)
	}
	took, err := flushed(dir)
	switch {
	case errors.Is(err, fs.ErrPermission) && e.running < 0:
		e.ok(ofDisk, "fsync was not measured, because %s belongs to the user of the running node", dir)
	case err != nil:
		e.problem(ofDisk, "give the node's user write access, or choose another directory with --data", "cannot write to %s: %v", dir, err)
	case took > flushMax:
		e.warn(ofDisk, "use a faster disk, or one with a power-loss-protected write cache",
			"fsync in %s takes %v, which delays acknowledgments", dir, took.Round(time.Millisecond/10))
	default:
		e.ok(ofDisk, "fsync in %s takes %v", dir, took.Round(time.Millisecond/100))
	}
}

// fleeting are file systems that do not keep data as a node expects, by their numbers.
var fleeting = map[uint32]string{
	0x01021994: "on an in-memory file system: all data is lost at reboot",
	0x858458f6: "on an in-memory file system: all data is lost at reboot",
	0x794c7630: "in the container's writable layer: all data is lost when the container is removed",
	0x6969:     "on NFS, where fsync and file locks are unreliable",
}

// flushed measures how long a small write takes to be on the disk. It leaves nothing behind.
func flushed(dir string) (time.Duration, error) {
	f, err := os.CreateTemp(dir, "doctor.*.tmp")
	if err != nil {
		return 0, err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	all := make([]time.Duration, flushes)
	for i := range all {
		began := time.Now()
		if _, err = f.Write(make([]byte, 4096)); err == nil {
			err = f.Sync()
		}
		if err != nil {
			return 0, err
		}
		all[i] = time.Since(began)
	}
	slices.Sort(all)
	return all[flushes/2], nil
}

// limits looks at what the system lets the process have.
func (e *examination) limits() {
	var l syscall.Rlimit
	files, of := uint64(0), "this shell"
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l) == nil {
		files = uint64(l.Max)
	}
	if e.running > 0 {
		if n := openFiles(e.running); n > 0 {
			files, of = n, "the node"
		}
	}
	if files > 0 && files < filesMin {
		e.warn(ofLimits, "raise the limit: LimitNOFILE=65536 in the systemd unit, or ulimit -n 65536 in a shell",
			"the open file limit of %s is only %d, which limits the number of clients", of, files)
	} else {
		e.ok(ofLimits, "the open file limit of %s is %d", of, files)
	}
	switch {
	case e.Machine > 0 && e.Memory > e.Machine:
		e.problem(ofLimits, "lower --memory-max", "--memory-max is %s, but only %s is available", term.Size(&e.Memory), term.Size(&e.Machine))
	case e.Memory > 0 && e.Memory < 256<<20:
		e.warn(ofLimits, "raise --memory-max or add memory", "the memory limit is only %s, so large messages are read one at a time", term.Size(&e.Memory))
	case e.Memory > 0:
		e.ok(ofLimits, "the memory limit is %s", term.Size(&e.Memory))
	}
	e.swap()
}

// openFiles returns how many files a process may open; 0: nobody knows.
func openFiles(process int) uint64 {
	for line := range lines(fmt.Sprintf("/proc/%d/limits", process)) {
		if rest, is := strings.CutPrefix(line, "Max open files"); is {
			n, _ := strconv.ParseUint(strings.Fields(rest)[0], 10, 64)
			return n
		}
	}
	return 0
}

// swap looks whether parts of the node are on the disk that should be in memory.
func (e *examination) swap() {
	const out = "disable swap (swapoff -a), or set MemorySwapMax=0 in the systemd unit"
	if e.running > 0 {
		for line := range lines(fmt.Sprintf("/proc/%d/status", e.running)) {
			rest, is := strings.CutPrefix(line, "VmSwap:")
			if !is {
				continue
			}
			if kib, _ := strconv.ParseInt(strings.Fields(rest)[0], 10, 64); kib > 1024 {
				size := kib << 10
				e.warn(ofLimits, out, "%s of the node's memory is swapped out; other nodes may declare it failed", term.Size(&size))
				return
			}
		}
	}
	n := -1 // without the headings
	for range lines("/proc/swaps") {
		n++
	}
	if n > 0 {
		e.warn(ofLimits, out, "swap is enabled; a node that is swapped out may be declared failed")
	} else if n == 0 {
		e.ok(ofLimits, "swap is disabled")
	}
}

// lines walks a small file; nothing where there is none.
func lines(file string) func(yield func(string) bool) {
	b, err := os.ReadFile(file)
	if err != nil {
		return func(func(string) bool) {}
	}
	return strings.SplitSeq(strings.TrimSpace(string(b)), "\n")
}
