package prom

import (
	"os"
	"runtime/debug"
	"runtime/metrics"
	"strconv"
	"strings"
)

// Runtime reads one of the runtime's metrics; 0 where it has none of that name.
func Runtime(name string) uint64 {
	m := []metrics.Sample{{Name: name}}
	metrics.Read(m)
	if m[0].Value.Kind() != metrics.KindUint64 {
		return 0
	}
	return m[0].Value.Uint64()
}

// MemoryLimit is the limit that was set, else the machine's memory.
func MemoryLimit() uint64 {
	const unset = 1<<63 - 1
	if n := debug.SetMemoryLimit(-1); n != unset {
		return uint64(n)
	}
	return field("/proc/meminfo", "MemTotal:") * 1024
}

// Resident returns the resident memory of the process. It excludes mapped files, which belong to the page cache.
func Resident() uint64 {
	if n := field("/proc/self/status", "RssAnon:"); n > 0 {
		return n * 1024
	}
	return Runtime("/memory/classes/total:bytes")
}

// field reads a number behind a name in one of the system's files; 0 where there is
// none.
func field(file, name string) uint64 {
	b, err := os.ReadFile(file)
	if err != nil {
		return 0
	}
	for line := range strings.Lines(string(b)) {
		if f := strings.Fields(line); len(f) > 1 && f[0] == name {
			n, _ := strconv.ParseUint(f[1], 10, 64)
			return n
		}
	}
	return 0
}

// Descriptors gives how many files may be open and how many are.
func Descriptors() (total, used uint64) {
	if ds, err := os.ReadDir("/proc/self/fd"); err == nil {
		used = uint64(len(ds))
	}
	b, err := os.ReadFile("/proc/self/limits")
	if err != nil {
		return 0, used
	}
	for line := range strings.Lines(string(b)) {
		if rest, ok := strings.CutPrefix(line, "Max open files"); ok {
			if f := strings.Fields(rest); len(f) > 0 {
				total, _ = strconv.ParseUint(f[0], 10, 64)
			}
		}
	}
	return total, used
}
