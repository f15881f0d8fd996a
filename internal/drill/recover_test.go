//go:build full

package drill

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// TestOneOfTwoNodesGoesOnWithoutTheOtherAndTheWitness, whose disks are lost for good. The witness has nothing to go on
// with, and says so; with an empty directory it votes again.
func TestOneOfTwoNodesGoesOnWithoutTheOtherAndTheWitness(t *testing.T) {
	program := broker(t)
	alone(t)
	c := newTrio(t)
	c.start(program, 1)
	c.start(program, 2)
	c.start(program, 3, "--roles", "witness")
	c.ready(1, 2)
	c.manage(1, "PUT", "queues/%2F/orders", `{"durable": true, "arguments": {"x-queue-type": "quorum"}}`)
	publish := func(n int, text string) {
		t.Helper()
		c.manage(n, "POST", "exchanges/%2F/amq.default/publish", fmt.Sprintf(`{"properties": {"delivery_mode": 2},
			"routing_key": "orders", "payload": %q, "payload_encoding": "string"}`, text))
	}
	has := func(n int, texts ...string) {
		t.Helper()
		got := ""
		for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
			got = c.manage(n, "POST", "queues/%2F/orders/get", `{"count": 9, "ackmode": "ack_requeue_true", "encoding": "auto"}`)
			if strings.Count(got, `"payload":`) == len(texts) {
				break
			}
		}
		for _, text := range texts {
			if !strings.Contains(got, fmt.Sprintf("%q", text)) {
				t.Errorf("node %d lacks %q: %s", n, text, got)
			}
		}
	}
	whole := func() {
		t.Helper()
		said := []byte(nil)
		for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
			var err error
			if said, err = exec.Command(program, "check", "--http", c.at(1, 15672)).CombinedOutput(); err == nil {
				return
			}
		}
		t.Fatalf("not everything is well: %s", said)
	}
	whole()
	publish(1, "first")
	for n := 1; n <= 3; n++ {
		c.kill(n)
	}
	recover := func(n int, lost string) string {
		out, _ := exec.Command(program, "node", "recover", "--lost", lost, "--data", c.data(n), "--yes").CombinedOutput()
		return string(out)
	}
	if out := recover(3, "1,2"); !strings.Contains(out, "a witness cannot be recovered") {
		t.Errorf("a witness is to go on alone: %s", out)
	}
	if out := recover(1, "2"); !strings.Contains(out, "a majority remains") || !strings.Contains(out, "--lost 2,3") {
		t.Errorf("one node is to go on without the witness: %s", out)
	}
	for n := 2; n <= 3; n++ {
		if err := os.RemoveAll(c.data(n)); err != nil {
			t.Fatal(err)
		}
	}
	t.Log(recover(1, "2,3"))
	c.start(program, 1)
	c.ready(1)
	has(1, "first")
	publish(1, "second")
	c.start(program, 2)
	c.start(program, 3, "--roles", "witness")
	c.ready(2, 3)
	whole()
	c.kill(1)
	has(2, "first", "second")
}
