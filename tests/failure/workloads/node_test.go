//go:build full

package workloads

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"trine/internal/journal/vfs"
	"trine/internal/launch"
	"trine/internal/launch/cgroup"
	"trine/tests/support/nodes"
)

// What a node may use under load.
const (
	memoryMaxPercent = 60 // the default of --memory-max
	spareMessages    = 2  // of the largest size
	publisherSlack   = 256 * kib
)

// What a node may keep after all messages are gone.
const (
	residentSlack = 48 * mib // above its memory before the load
	budgetSlack   = mib
	segmentSlack  = 32 * mib // and queueSlack for each queue
	queueSlack    = 256 * kib
)

// node measures the resources of one node.
type node struct {
	*launch.Process
	group       *cgroup.Group
	limit       int
	data, pprof string
	idle        int // resident bytes before the load

	mu          sync.Mutex
	peak        int
	peakMetrics string
}

func newNode(t *testing.T, limit int) *node {
	n := &node{group: nodes.Must(cgroup.New(limit))(t), limit: limit}
	t.Cleanup(n.group.Close)
	return n
}

// attach applies the memory limit to a process, and passes its unexpected exits to abort.
func (n *node) attach(p *launch.Process, abort func(error)) {
	n.Process = p
	n.group.Attach(p)
	p.Env = append(p.Env, launch.CrashOnPanic)
	p.OnCrash = func(state *os.ProcessState) {
		if n.group.OutOfMemory() {
			abort(fmt.Errorf("%s exceeded its memory limit of %d MiB and was killed", p.Name, n.limit/mib))
		} else {
			abort(fmt.Errorf("%s exited unexpectedly: %v", p.Name, state))
		}
	}
}

// procValue returns the number after a label in a file of /proc/PID, or 0 if the node is not running.
func (n *node) procValue(file, label string) (value int) {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", n.PID(), file))
	_, rest, _ := strings.Cut(string(text), label)
	_, _ = fmt.Sscan(rest, &value)
	return value
}

func (n *node) resident() int { return n.procValue("status", "RssAnon:") * kib }

// monitor records the metrics and a heap profile whenever the memory reaches a new high, because a node cannot be asked
// after it was killed.
func (n *node) monitor(ctx context.Context) {
	recorded := 0
	for sleep(ctx, tick/2) {
		resident := n.resident()
		n.mu.Lock()
		n.peak = max(n.peak, resident)
		n.mu.Unlock()
		if recorded > 0 && resident < recorded+n.limit/10 {
			continue
		}
		recorded = resident
		if metrics, err := n.memoryMetrics(); err == nil {
			n.mu.Lock()
			n.peakMetrics = metrics
			n.mu.Unlock()
		}
		if resident > n.limit/2 {
			n.saveProfile("heap", "peak.pprof")
		}
	}
}

func httpGet(address, path string) ([]byte, error) {
	client := http.Client{Timeout: 5 * time.Second}
	response, err := client.Get("http://guest:guest@" + address + path)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("GET %s: %s", path, response.Status)
	}
	return io.ReadAll(response.Body)
}

// saveProfile writes a profile next to the node's log, if the node responds.
func (n *node) saveProfile(profile, suffix string) {
	if content, err := httpGet(n.pprof, "/debug/pprof/"+profile); err == nil {
		_ = os.WriteFile(n.data+"."+suffix, content, 0o600) // only a diagnostic aid
	}
}

// memoryMetrics returns the lines of the metrics that describe the memory and its uses.
func (n *node) memoryMetrics() (string, error) {
	all, err := httpGet(n.HTTP, "/metrics")
	var selected strings.Builder
	for line := range strings.Lines(string(all)) {
		if strings.HasPrefix(line, "trine_memory_") || strings.HasPrefix(line, "trine_budget_") {
			selected.WriteString("\n  " + strings.TrimSpace(line))
		}
	}
	return selected.String(), err
}

var (
	budgetUsed    = regexp.MustCompile(`trine_budget_used_bytes\S* (\S+)`)
	reservedByUse = regexp.MustCompile(`trine_memory_reserved_bytes\S*use="(\w+)"\S* (\S+)`)
)

// checkPeak compares the highest sample with --memory-max, plus the excess that LIMITS.md allows.
func (n *node) checkPeak(flows []*flow) error {
	largest, publishers := 0, 0
	for _, f := range flows {
		largest, publishers = max(largest, f.size), publishers+f.publishers
	}
	memoryMax, excess := n.limit*memoryMaxPercent/100, spareMessages*largest+publishers*publisherSlack
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.peak > memoryMax+excess {
		return fmt.Errorf("%s used %d MiB, want at most its --memory-max of %d MiB plus %d MiB",
			n.Name, n.peak/mib, memoryMax/mib, excess/mib)
	}
	return nil
}

func (n *node) checkMemoryReturned([]*flow) error {
	if resident := n.resident(); resident > n.idle+residentSlack {
		return fmt.Errorf("%s still uses %d MiB of memory, and used %d MiB before the load", n.Name, resident/mib, n.idle/mib)
	}
	metrics, err := n.memoryMetrics()
	if err != nil {
		return err
	}
	match := budgetUsed.FindStringSubmatch(metrics)
	if match == nil {
		return fmt.Errorf("%s has no metric that matches %s", n.Name, budgetUsed)
	}
	var used float64
	_, err = fmt.Sscan(match[1], &used)
	if used < 0 || used > budgetSlack {
		return fmt.Errorf("%s still has %.0f bytes of its budget in use", n.Name, used)
	}
	return errors.Join(err, n.checkReservationsReleased(metrics))
}

func (n *node) checkReservationsReleased(metrics string) error {
	matches := reservedByUse.FindAllStringSubmatch(metrics, -1)
	if len(matches) == 0 {
		return fmt.Errorf("%s has no metric that matches %s", n.Name, reservedByUse)
	}
	for _, match := range matches {
		use, value := match[1], match[2]
		reserved, err := strconv.ParseFloat(value, 64)
		if err != nil || reserved < 0 || reserved > budgetSlack && use != "caches" {
			return fmt.Errorf("%s still has %s bytes reserved for %s", n.Name, value, use)
		}
	}
	return nil
}

// checkDiskReturned allows for deleted retained messages, which stay until a compaction.
func (n *node) checkDiskReturned(flows []*flow) error {
	retainedBytes := 0
	for _, f := range flows {
		if f.feature == retained {
			retainedBytes += f.attemptedBytes()
		}
	}
	return n.checkDisk(flows, retainedBytes)
}

func (n *node) checkCompacted(flows []*flow) error { return n.checkDisk(flows, 0) }

func (n *node) checkDisk(flows []*flow, extraBytes int) error {
	var segments, others int
	err := filepath.WalkDir(n.data, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		if strings.HasPrefix(path, filepath.Join(n.data, vfs.SegmentDir)) {
			segments += int(info.Size())
		} else {
			others += int(info.Size())
		}
		return nil
	})
	otherFilesMax := n.limit * 3 / 4 // mostly the write-ahead log, whose size depends on the memory limit
	segmentsMax := segmentSlack + extraBytes
	for _, f := range flows {
		if f.kind == queues || f.kind == mqttTopics {
			segmentsMax += f.consumers * queueSlack
		}
		// A delay level is a log with a retention period, because the IDs that producers have received refer to it.
		if f.kind == rocketTopic && f.feature == delayed {
			segmentsMax += f.attemptedBytes()
		}
	}
	if segments > segmentsMax || others > otherFilesMax {
		return fmt.Errorf("%s still stores %d MiB in segments and %d MiB in other files, want at most %d and %d MiB",
			n.Name, segments/mib, others/mib, segmentsMax/mib, otherFilesMax/mib)
	}
	return err
}

// summary describes the node's memory. After a failure, it includes the metrics and saves profiles.
func (n *node) summary(failed bool) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	text := fmt.Sprintf("%s: %d MiB before the load, highest sample %d MiB", n.Name, n.idle/mib, n.peak/mib)
	if !failed {
		return text
	}
	text += "\nmetrics near the peak:" + n.peakMetrics
	if metrics, err := n.memoryMetrics(); err == nil {
		text += "\nmetrics now:" + metrics
		n.saveProfile("heap?gc=1", "end.pprof")
		n.saveProfile("goroutine?debug=1", "goroutines")
	}
	return text
}
