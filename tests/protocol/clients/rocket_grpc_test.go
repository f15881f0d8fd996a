//go:build full

package clients

import (
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"trine/tests/support/nodes"
)

// grpcSteps are those of programs with RocketMQ's clients of release 5, with what messages their topics take.
var grpcSteps = map[string]string{"normal": "NORMAL", "filters": "NORMAL", "delayed": "DELAY", "transaction": "TRANSACTION",
	"push": "NORMAL", "dead": "NORMAL", "ordered": "FIFO", "priority": "PRIORITY", "lite": "LITE", "exclusive": "LITE"}

// TestRocketmqsClientsOfRelease5 has them do all that they offer, through one node and through three. They wait most of
// the time, so the four run at once.
func TestRocketmqsClientsOfRelease5(t *testing.T) {
	if all, err := net.Interfaces(); err == nil && len(all) == 1 { // the Rust client wants to know a hardware address
		program(t, "", "ip", "link", "add", "rust0", "type", "veth", "peer", "name", "rust1")
	}
	one, err := nodes.DevAt(beside(1)[0], t.TempDir(), 1)
	if err != nil {
		t.Fatal(err)
	}
	defer one.Stop()
	commands := map[string][]string{"python": pythonCommand("rocketmq5.py"),
		"node": {"env", "CLIENT_MODULES=" + installed("node"), "node", filepath.Join("node", "rocketmq5.mjs")},
		"rust": {installed("rust", "target", "debug", "rocketmq5")},
		"java": {"java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Duser.home=" + t.TempDir(),
			"-cp", installed("java/rocketmq-5/lib", "*"), filepath.Join("java", "RocketGrpc.java")}}
	for layout, c := range map[string]*nodes.Cluster{"one node": one, "three nodes": rocket()} {
		var clients sync.WaitGroup
		for name, command := range commands {
			clients.Go(func() { t.Run(layout+"/"+name, func(t *testing.T) { grpcClient(t, c, name, command) }) })
		}
		clients.Wait()
	}
}

// grpcClient runs a program's steps.
func grpcClient(t *testing.T, c *nodes.Cluster, name string, command []string) {
	t.Helper()
	steps, retries := slices.Sorted(maps.Keys(grpcSteps)), 2
	if name == "rust" { // the crate has nothing else, and retries only by waiting
		steps, retries = []string{"normal", "filters", "delayed", "transaction", "ordered", "dead"}, 1
	}
	for _, step := range steps {
		queues := 1
		if step == "priority" {
			queues = 4
		}
		c.RocketTyped(t, step+"-"+name, grpcSteps[step], queues, []int{1, 2, 3}[:len(c.Hosts)]...)
	}
	c.RocketGroup(t, map[string]any{"groupName": "ordered-" + name, "consumeMessageOrderly": true})
	c.RocketGroup(t, map[string]any{"groupName": "dead-" + name, "retryMaxTimes": retries})
	for group, model := range map[string]string{"lite-" + name: "Shared", "exclusive-" + name: "Exclusive"} {
		c.RocketGroup(t, map[string]any{"groupName": group, "consumeMessageOrderly": true,
			"attributes": map[string]string{"+lite.bind.topic": group, "+lite.sub.model": model}})
	}
	out, err := outside("", slices.Concat(command, []string{strings.ReplaceAll(c.Addresses("8081", 0), ",", ";"), name}, steps)...)
	for _, step := range steps {
		t.Run(step, func(t *testing.T) { ended(t, out, step, err) })
	}
	if err != nil && !t.Failed() {
		t.Error(err)
	}
}

// ended fails the test unless a program has said that a step went well.
func ended(t *testing.T, out, step string, err error) {
	t.Helper()
	for line := range strings.Lines(out) {
		if strings.HasPrefix(line, "ok   "+step+" ") {
			return
		}
		if strings.HasPrefix(line, "FAIL "+step+":") {
			t.Fatal(line)
		}
	}
	t.Fatalf("it did not end: %v", err)
}
