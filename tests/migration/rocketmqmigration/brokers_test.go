//go:build full

package rocketmqmigration

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"trine/internal/launch"
	"trine/tests/support/nodes"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

const (
	script        = "../../../bench/peers/rocketmq/rocketmq"
	smallJVM      = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"
	clientVersion = "5.3.3"
	patience      = 5 * time.Minute

	// The script chooses these.
	oldNameServer = "127.0.0.1:9876"
	oldBroker     = "broker-a"
	oldAddress    = "127.0.0.11:10911"

	// checkInterval shortens the wait for open transactions on both systems.
	checkInterval = "transactionCheckInterval=10000"
)

var (
	oldVersion = cmp.Or(os.Getenv("ROCKETMQ_VERSION"), clientVersion)
	libraries  = filepath.Join(cmp.Or(os.Getenv("PEERS_DIR"), "/tmp/trine-peers"), "rocketmq", "lib")
)

var (
	check      = nodes.Check
	eventually = nodes.Poller{Timeout: patience, Interval: 3 * time.Second}.Eventually
)

// peer runs a command of the script that manages RocketMQ.
func peer(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.Command(script, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("rocketmq %v: %v: %s", args, err, out)
	}
	return string(out)
}

// mqadmin runs a command against the old NameServer. The tool exits with code 0 even if the command fails.
func mqadmin(t *testing.T, args ...string) string {
	t.Helper()
	var out string
	for range 3 { // on a busy machine, loading the tool's classes can use up its request timeout
		out = peer(t, append([]string{"admin"}, args...)...)
		if !strings.Contains(out, "wait response on the channel </"+oldAddress+"> timeout") {
			break
		}
	}
	if strings.Contains(out, "Exception") {
		t.Fatalf("mqadmin %v: %s", args, out)
	}
	return out
}

// startRocketMQ starts a NameServer and a broker with additional settings.
func startRocketMQ(t *testing.T, settings ...string) {
	for _, version := range []string{oldVersion, clientVersion} {
		if _, err := os.Stat(filepath.Join(libraries, version)); err != nil {
			t.Fatalf("%v; run: bench/peers/rocketmq/rocketmq install %s", err, version)
		}
	}
	dir := t.TempDir()
	check(t, os.Mkdir(filepath.Join(dir, "rocketmq"), 0o750))
	check(t, os.Symlink(libraries, filepath.Join(dir, "rocketmq", "lib")))
	t.Setenv("PEERS_DIR", dir)
	t.Setenv("ROCKETMQ_JAVA_OPTS", smallJVM)
	t.Cleanup(func() { peer(t, "stop") })
	args := []string{"start", "single", "-v", oldVersion, "--heap", "384m", "--ns-heap", "64m"}
	for _, setting := range settings {
		args = append(args, "--set", setting)
	}
	peer(t, args...)
}

// stopOld stops one process of RocketMQ in an orderly way.
func stopOld(t *testing.T, name string) {
	check(t, exec.Command("kill", strings.TrimSpace(peer(t, "pid", name))).Run())
	eventually(t, func() error {
		if exec.Command(script, "pid", name).Run() == nil {
			return fmt.Errorf("%s is still running", name)
		}
		return nil
	})
}

func trineHost(node int) string { return fmt.Sprint("127.0.1.", node) }

// startTrine starts nodes that register with the old NameServer, and returns them with their NameServers' addresses.
// They avoid the standard ports, on which RocketMQ 4 listens at every address.
func startTrine(t *testing.T, size int) (cluster launch.Cluster, nameServers []string) {
	var hosts []string
	for id := 1; id <= size; id++ {
		hosts = append(hosts, trineHost(id))
	}
	cluster = nodes.NewServers(t, hosts, func(node *launch.Node) []string {
		node.Overrides = map[string]string{"nameserver": node.Host + ":19876", "broker": node.Host + ":20911"}
		nameServers = append(nameServers, node.Overrides["nameserver"])
		return []string{"--rocketmq-nameservers", oldNameServer, "--rocketmq-settings", checkInterval}
	}).Nodes
	check(t, cluster.Start())
	check(t, cluster.WaitReady(t.Context(), patience))
	return cluster, nameServers
}

func trine(t *testing.T, args ...string) {
	t.Helper()
	_, err := nodes.Trine(append(args, "--http", trineHost(1))...)
	check(t, err)
}

func contains(text string, want ...string) error {
	return forAll(want, func(w string) error {
		if !strings.Contains(text, w) {
			return fmt.Errorf("%q is missing from: %s", w, text)
		}
		return nil
	})
}

var (
	scheduleOffsets = regexp.MustCompile(`(?m)^scheduleMessageOffset_\d+\s*: (\d+),(\d+)`)
	pendingTimers   = regexp.MustCompile(`(?m)^(timerCongestNum|timerOffsetBehind)\s*: [1-9]\d*`)
	commitLogEnd    = regexp.MustCompile(`(?m)^commitLogMaxOffset\s*: \d+`)
)

// drained applies the manual's conditions for stopping the old broker, and returns the first one that is not met.
func drained(t *testing.T) error {
	before := mqadmin(t, "brokerStatus", "-b", oldAddress)
	for _, level := range scheduleOffsets.FindAllStringSubmatch(before, -1) {
		if level[1] != level[2] {
			return fmt.Errorf("delayed messages or retries remain: %s", level[0])
		}
	}
	if timers := pendingTimers.FindString(before); timers != "" {
		return fmt.Errorf("scheduled messages remain: %s", timers)
	}
	if err := contains(mqadmin(t, "brokerConsumeStats", "-b", oldAddress), "Diff Total: 0\n"); err != nil {
		return err
	}
	was, is := commitLogEnd.FindString(before), commitLogEnd.FindString(mqadmin(t, "brokerStatus", "-b", oldAddress))
	if was == "" || was != is {
		return fmt.Errorf("the broker still stores messages: %q, then %q", was, is)
	}
	return nil
}
