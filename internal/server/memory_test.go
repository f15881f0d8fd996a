package server

import (
	"log/slog"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/front/socket"
)

func TestMemoryMaxTakesSizesAndShares(t *testing.T) {
	machine := machineMemory()
	for text, want := range map[string]int64{
		"2GB": 2e9, "512MiB": 512 << 20, "1G": 1 << 30, "1.5g": 3 << 29, " 100 mb ": 1e8, "134217728": 1 << 27,
		"60%": machine / 10 * 6, "100%": machine,
	} {
		c := config{MemoryMax: text}
		got, err := c.memoryMax()
		if strings.Contains(text, "%") { // of an odd number of bytes
			got, want = got>>10, want>>10
		}
		if err != nil || got != want {
			t.Errorf("%q is %d, %v, not %d", text, got, err, want)
		}
	}
	for _, text := range []string{"", "much", "0%", "101%", "-1GB", "2XB", "1MB", "NaN", "NaN%", "1e300", "GB", "5 % 5"} {
		c := config{MemoryMax: text}
		if got, err := c.memoryMax(); err == nil || !strings.Contains(err.Error(), "--memory-max") {
			t.Errorf("%q is taken for %d bytes, %v", text, got, err)
		}
	}
}

func TestMemoryMaxErrorsSuggestValidForms(t *testing.T) {
	for text, want := range map[string]string{
		"0.4": "use 40%", "0.55": "use 55%", "512Mi": "KiB, MiB, GiB", "0.4MB": "the minimum", "0": "the minimum",
	} {
		c := config{MemoryMax: text}
		_, err := c.memoryMax()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want an error with %q", text, err, want)
		}
	}
}

// TestTheContainersMemoryCounts as both versions of control groups tell it, also where a group
// above the process's own has less.
func TestTheContainersMemoryCounts(t *testing.T) {
	for name, one := range map[string]struct {
		files map[string]string
		want  int64
	}{
		"version 2": {map[string]string{"proc/self/cgroup": "0::/pod/trine\n",
			"sys/fs/cgroup/pod/trine/memory.max": "max\n", "sys/fs/cgroup/pod/memory.max": "536870912\n"}, 512 << 20},
		"version 1": {map[string]string{"proc/self/cgroup": "3:cpu,cpuacct:/x\n2:memory:/docker/1\n",
			"sys/fs/cgroup/memory/docker/1/memory.limit_in_bytes": "1073741824\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes":          "9223372036854771712\n"}, 1 << 30},
		"version 1, seen from within the container": {map[string]string{"proc/self/cgroup": "2:memory:/docker/1\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "536870912\n"}, 512 << 20},
		"memory.high": {map[string]string{"proc/self/cgroup": "0::/trine\n",
			"sys/fs/cgroup/trine/memory.max": "536870912\n", "sys/fs/cgroup/trine/memory.high": "268435456\n"}, 256 << 20},
		"none": {map[string]string{"proc/self/cgroup": "0::/\n"}, 0},
	} {
		root := t.TempDir()
		for file, text := range one.files {
			if err := os.MkdirAll(filepath.Join(root, filepath.Dir(file)), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(root, file), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if got := cgroupMemory(root); got != one.want {
			t.Errorf("%s: %d bytes, not %d", name, got, one.want)
		}
	}
}

// liveWithoutSignals is like newLive, but leaves the signals of the test process alone.
func liveWithoutSignals(c config) *live {
	return &live{config: c, log: slog.New(slog.DiscardHandler), machineMemory: machineMemory, takers: map[string]func(*config){}}
}

func TestMemoryLimitFollowsAResize(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "")
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	synctest.Test(t, func(t *testing.T) {
		var machine atomic.Int64
		machine.Store(4 << 30)
		l := liveWithoutSignals(config{MemoryMax: "50%"})
		l.machineMemory = machine.Load
		l.config.TLS.loaded = &[]reloader{}
		initial := l.limitMemory()
		budget := socket.NewBudget(initial.budget)
		stateLimit := initial.stateLimit(budget)
		l.limits(budget)
		go l.await(t.Context(), nil, nil)
		for _, size := range []int64{1 << 30, 2 << 30} {
			machine.Store(size)
			time.Sleep(memoryCheckInterval)
			synctest.Wait()
			goLimit := debug.SetMemoryLimit(-1)
			if budget.Max() != size/8 || goLimit != size/2-memoryOutsideGo {
				t.Errorf("with %d bytes, the budget is %d and Go's limit is %d", size, budget.Max(), goLimit)
			}
			if got := int64(stateLimit()); got != size/16 {
				t.Errorf("with %d bytes, the state limit is %d, want %d", size, got, size/16)
			}
		}
	})
}
