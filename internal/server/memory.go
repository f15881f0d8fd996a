package server

import (
	"fmt"
	"math"
	"os"
	"path"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"trine/internal/cli/term"
	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/front/socket"
	"trine/internal/util/memory"
)

const (
	memoryShare = "60%"    // of the machine's memory, where --memory-max says nothing
	memoryLeast = 64 << 20 // a node with less could not take a large message

	// memoryOutsideGo is left for what Go's limit does not count: the program's code and constants, and
	// what the heap overshoots while it is collected.
	memoryOutsideGo = 64 << 20

	// memoryCheckInterval is how often a node checks whether its container or machine was resized.
	memoryCheckInterval = 5 * time.Second
)

func (c *config) memoryFlag(f *pflag.FlagSet) {
	f.StringVar(&c.MemoryMax, "memory-max", c.MemoryMax, "memory limit of the process: a size such as 2GB or 512MiB, "+
		"or a percentage of the host's or container's memory")
}

// memoryMax gives how many bytes of memory the process may use; 0: the machine does not say how
// much it has.
func (c *config) memoryMax() (int64, error) { return c.memoryMaxOf(machineMemory()) }

// memoryMaxOf is like memoryMax for a machine with the given bytes of memory.
func (c *config) memoryMaxOf(machine int64) (int64, error) {
	s := strings.TrimSpace(c.MemoryMax)
	digits := strings.TrimRight(s, "%kKmMgGtTiIbB ")
	n, err := strconv.ParseFloat(digits, 64)
	unit := strings.ToLower(strings.TrimSpace(s[len(digits):]))
	if unit == "%" {
		if err != nil || math.IsNaN(n) || n <= 0 || n > 100 {
			return 0, fmt.Errorf("invalid --memory-max %q: a percentage must be above 0%% and at most 100%%", c.MemoryMax)
		}
		return int64(float64(machine) * n / 100), nil
	}
	size, err := term.ParseSize(s)
	if err != nil {
		return 0, fmt.Errorf("invalid --memory-max %q (use a size in B, kB, MB, GB, TB, KiB, MiB, GiB or TiB, "+
			"or a percentage such as 60%%)", c.MemoryMax)
	}
	if unit == "" && n > 0 && n <= 1 { // the form of RabbitMQ's vm_memory_high_watermark.relative
		return 0, fmt.Errorf("invalid --memory-max %q: for a fraction of the memory, use %.6g%%", c.MemoryMax, n*100)
	}
	if size < memoryLeast {
		return 0, fmt.Errorf("invalid --memory-max %q: the minimum is %d MiB", c.MemoryMax,
			memoryLeast>>20)
	}
	return size, nil
}

// limits are what a node makes of the memory that it may use.
type limits struct {
	process int64 // 0: not known
	budget  int64 // for what is under way: socket.Budget
	surplus int64 // see memory.Account.SetSurplus
	tails   int   // shard.Options.TailsBytes
	request int   // the longest request of a Kafka client
}

func (l limits) applyTo(b *socket.Budget) {
	b.Resize(l.budget)
	b.Account().SetSurplus(l.surplus)
}

// stateLimit returns shard.Options.StatesBytes, which follows applyTo. It is an eighth of the process's memory, because a
// checkpoint briefly needs three more copies.
func (l limits) stateLimit(b *socket.Budget) func() int {
	if l.process == 0 {
		return nil
	}
	return func() int { return b.Account().Limit(memory.State) }
}

// limitMemory tells Go's collector how much memory there is, unless GOMEMLIMIT did, and shares it out.
func (l *live) limitMemory() limits {
	most, _ := l.config.memoryMaxOf(l.machineMemory()) // checked when the node started
	l.memoryMax = most
	if set := debug.SetMemoryLimit(-1); os.Getenv("GOMEMLIMIT") != "" && set < math.MaxInt64 {
		if most == 0 || set < most {
			most = set
		}
	} else if most > 0 {
		debug.SetMemoryLimit(most - min(most/5, memoryOutsideGo))
	}
	shares := limits{process: most, budget: socket.NodeBytesMax, tails: shard.TailsBytes, request: core.RequestBytesMax}
	if most > 0 {
		shares.budget = min(shares.budget, most/4) // a message on its way to disk is there up to three times
		shares.surplus = most/4 - shares.budget
		shares.tails = min(shares.tails, int(most/16))
		shares.request = min(shares.request, int(most/4))
	}
	l.log.Info("memory limit", "max", fmt.Sprintf("%d MiB", most>>20), "max_in_flight", fmt.Sprintf("%d MiB", shares.budget>>20))
	return shares
}

// followMemory applies a change in the memory of the container or machine.
func (l *live) followMemory() {
	most, _ := l.config.memoryMaxOf(l.machineMemory()) // checked when the node started
	if most != l.memoryMax {
		l.resizeMemory()
	}
}

// resizeMemory applies --memory-max to a running node.
func (l *live) resizeMemory() {
	before := l.memoryMax
	l.limitMemory().applyTo(l.budget)
	if l.memoryMax != before {
		l.log.Info("some memory limits change only after a restart",
			"limits", "replication, storage, tiered storage, Kafka request size, RocketMQ gRPC clients and lite topics")
	}
}

// cgroupMemory gives the least limit that the control groups of this process have, those above its
// own among them; 0: none has one. root is where files of the system stand.
func cgroupMemory(root string) (least int64) {
	groups, err := os.ReadFile(path.Join(root, "proc/self/cgroup"))
	if err != nil {
		return 0
	}
	for line := range strings.Lines(string(groups)) {
		parts := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(parts) != 3 {
			continue
		}
		// Version 2 throttles a process above memory.high, so that is a limit too.
		dir, files := path.Join(root, "sys/fs/cgroup"), []string{"memory.max", "memory.high"}
		if parts[1] != "" {
			if !strings.Contains(","+parts[1]+",", ",memory,") {
				continue
			}
			dir, files = path.Join(dir, "memory"), []string{"memory.limit_in_bytes"}
		}
		for group := path.Clean("/" + parts[2]); ; group = path.Dir(group) {
			for _, file := range files {
				b, err := os.ReadFile(path.Join(dir, group, file))
				n, bad := strconv.ParseInt(strings.TrimSpace(string(b)), 10, 64)
				if err == nil && bad == nil && n > 0 && (least == 0 || n < least) {
					least = n
				}
			}
			if group == "/" {
				break
			}
		}
	}
	return least
}
