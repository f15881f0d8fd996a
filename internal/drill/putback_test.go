package drill

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// manage asks a node over RabbitMQ's HTTP API.
func (c *trio) manage(n int, method, path, body string) string {
	c.t.Helper()
	r, err := http.NewRequest(method, "http://"+c.at(n, 15672)+"/api/"+path, strings.NewReader(body))
	if err != nil {
		c.t.Fatal(err)
	}
	r.SetBasicAuth("guest", "guest")
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		c.t.Fatal(err)
	}
	defer answer.Body.Close()
	b, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode/100 != 2 {
		c.t.Errorf("%s %s: %s %s %v", method, path, answer.Status, b, err)
	}
	return string(b)
}

// TestAnOlderCopyOfADataDirectoryIsFilledAgain copies a node's data, goes on, and puts the copy back. What
// others have too is whole, and what only that node had waits for the operator.
func TestAnOlderCopyOfADataDirectoryIsFilledAgain(t *testing.T) {
	putsBack(t, false)
}

// putsBack copies the data of a node that is stopped for it, or that runs on.
func putsBack(t *testing.T, running bool) {
	program := broker(t)
	alone(t)
	c := newTrio(t)
	for n := 1; n <= 3; n++ {
		c.start(program, n)
	}
	c.ready(1, 2, 3)
	c.manage(3, "PUT", "queues/%2F/alone", `{"durable": true}`)
	c.manage(1, "PUT", "queues/%2F/shared", `{"durable": true, "arguments": {"x-queue-type": "quorum"}}`)
	publish := func(text string) {
		for _, queue := range []string{"alone", "shared"} {
			c.manage(1, "POST", "exchanges/%2F/amq.default/publish", fmt.Sprintf(`{"properties": {"delivery_mode": 2},
				"routing_key": %q, "payload": %q, "payload_encoding": "string"}`, queue, text))
		}
	}
	publish("first")
	if !running {
		c.stop(3)
	}
	older := c.data(3) + ".older"
	if err := os.CopyFS(older, os.DirFS(c.data(3))); err != nil {
		t.Fatal(err)
	}
	if !running {
		c.start(program, 3)
		c.ready(3)
	}
	publish("second")
	c.stop(3)
	if err := os.RemoveAll(c.data(3)); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(older, c.data(3)); err != nil {
		t.Fatal(err)
	}
	c.start(program, 3)
	c.ready(3)
	if !strings.Contains(c.procs[3].Output(), "restored from an older copy") {
		t.Error("the log does not say that it is an older copy")
	}
	out, err := exec.Command(program, "stream", "elect", "amqp/q/%2F/alone", "--node", "3", "--http", c.at(1, 15672)).CombinedOutput()
	if err != nil {
		t.Errorf("%v: %s", err, out)
	}
	get := `{"count": 9, "ackmode": "ack_requeue_true", "encoding": "auto"}`
	for queue, want := range map[string][]string{"alone": {"first"}, "shared": {"first", "second"}} {
		got := ""
		for end := time.Now().Add(30 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
			got = c.manage(3, "POST", "queues/%2F/"+queue+"/get", get)
			if strings.Count(got, `"payload":`) == len(want) {
				break
			}
		}
		for _, text := range want {
			if !strings.Contains(got, fmt.Sprintf("%q", text)) {
				t.Errorf("queue %s lacks %q: %s", queue, text, got)
			}
		}
	}
}
