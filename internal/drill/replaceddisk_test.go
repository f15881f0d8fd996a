//go:build full

package drill

import (
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// TestReplacedDiskProcedureEndsWithAHealthyCluster follows "Replace a disk" of the manual on a node that had the
// only replica of two queues, and then restarts all nodes.
func TestReplacedDiskProcedureEndsWithAHealthyCluster(t *testing.T) {
	program := broker(t)
	alone(t)
	c := newTrio(t)
	run := func(args ...string) string {
		t.Helper()
		out, err := exec.Command(program, append(args, "--http", c.at(1, 15672))...).CombinedOutput()
		if err != nil {
			t.Fatalf("trine %v: %v\n%s", args, err, out)
		}
		return string(out)
	}
	start := func(nodes ...int) {
		t.Helper()
		for _, n := range nodes {
			c.start(program, n)
		}
		for _, n := range nodes {
			c.replicasInSync(n)
		}
	}
	publish := func() {
		for _, q := range []string{"classic", "quorum1", "quorum3"} {
			run("queue", "publish", q, "text")
		}
	}
	start(1, 2, 3)
	run("status", "--wait", "1m")
	c.manage(3, "PUT", "queues/%2F/classic", `{"durable": true}`)
	c.manage(3, "PUT", "queues/%2F/quorum1", `{"durable": true, "arguments": {"x-queue-type": "quorum", "x-quorum-initial-group-size": 1}}`)
	c.manage(3, "PUT", "queues/%2F/quorum3", `{"durable": true, "arguments": {"x-queue-type": "quorum"}}`)
	publish()

	c.stop(3)
	if err := os.RemoveAll(c.data(3)); err != nil {
		t.Fatal(err)
	}
	start(3)
	if out := run("status"); !strings.Contains(out, `queue "classic" and 1 more were on replaced disks`) {
		t.Fatalf("status does not name the lost queues:\n%s", out)
	}
	run("stream", "elect", "--replaced-disks", "--yes")
	run("status", "--wait", "1m")
	publish()

	c.stop(1, 2, 3)
	start(1, 2, 3)
}

// replicasInSync waits until a node passes the readiness probe that includes its replicas.
func (c *trio) replicasInSync(n int) {
	c.t.Helper()
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		if r, err := http.Get("http://" + c.at(n, 15672) + "/readyz?replicas=in-sync"); err == nil {
			if r.Body.Close(); r.StatusCode == http.StatusOK {
				return
			}
		}
	}
	c.t.Fatalf("the replicas of node %d are not in sync after a minute", n)
}
