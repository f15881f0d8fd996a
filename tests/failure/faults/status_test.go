package faults

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/rocketclient"
	"trine/tests/support/nodes"
)

// health is what trine check --json says, as far as the tests look at it.
type health struct {
	Verdict string
	Old     bool
	Look    []struct {
		State, Kind string
		Names       []string
	}
	Nodes []struct {
		Node  int
		State string
		Alive bool
	}
}

// checked runs trine check at a node and gives its exit code too.
func checked(t *testing.T, c *nodes.Cluster, node int) (h health, code int) {
	t.Helper()
	program, err := nodes.Program()
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command(program, "check", "--json", "--http", c.Hosts[node-1]+":15672").Output()
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
		code = exit.ExitCode()
	} else if err != nil {
		t.Fatal(err)
	}
	if code < 3 {
		if err := json.Unmarshal(out, &h); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	return h, code
}

// is says whether a queue or topic is among those of a state.
func (h *health) is(state, name string) bool {
	for _, l := range h.Look {
		if l.State == state && slices.Contains(l.Names, name) {
			return true
		}
	}
	return false
}

func answered(t *testing.T, host, path string) (int, string) {
	t.Helper()
	r, err := http.NewRequest(http.MethodGet, "http://"+host+":15672"+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.SetBasicAuth("guest", "guest")
	a, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Body.Close()
	b, err := io.ReadAll(a.Body)
	if err != nil {
		t.Fatal(err)
	}
	return a.StatusCode, string(b)
}

// TestEveryProtocolTellsOfTheSameFailures freezes a node, has it go on, and then kills two of three. What trine check,
// RabbitMQ's API, Kafka's metadata, RocketMQ's NameServer and the metrics say must be what clients find.
func TestEveryProtocolTellsOfTheSameFailures(t *testing.T) {
	c := devWithDefaultTimeout(t, 3)
	cl := kafka(t, c.Addresses("9092", 0))
	for name, mode := range map[string]string{"clicks": "in-sync", "votes": "majority"} {
		topic(t, cl, name, mode)
	}
	ch := channel(t, c.Hosts[1])
	for name, kind := range map[string]string{"orders": "quorum", "mails": "classic"} { // mails lives where it is declared
		if _, err := ch.QueueDeclare(name, true, false, false, false, amqp.Table{"x-queue-type": kind,
			"x-queue-leader-locator": "client-local"}); err != nil {
			t.Fatal(err)
		}
	}
	c.Until(t, 1, c.Whole)
	await(t, "all to be well", func() error {
		if h, code := checked(t, c, 1); code != 0 {
			return fmt.Errorf("exit code %d, %+v", code, h)
		}
		return nil
	})

	c.Do(t, "pause", 2)
	await(t, "everybody to notice that node 2 is frozen", func() error {
		h, code := checked(t, c, 1)
		if code != 1 || !h.is("down", "mails") || !h.is("at_risk", "orders") || !h.is("at_risk", "clicks") || h.Nodes[1].Alive {
			return fmt.Errorf("exit code %d, %+v", code, h)
		}
		return tells(t, c, 1, 2)
	})
	c.Do(t, "resume", 2)
	if s, err := c.Status(2); err != nil { // at once: it may believe that it still leads what others lead
		t.Error(err)
	} else if led, err := c.Status(1); err == nil {
		for i, st := range s.Streams {
			if st.Leader == 2 && led.Streams[i].Leader != 2 && st.Name == led.Streams[i].Name {
				t.Errorf("node 2 says that it leads %s, which node %d does", st.Name, led.Streams[i].Leader)
			}
		}
	}
	c.Until(t, 1, c.Whole)

	c.Do(t, "kill", 2)
	c.Do(t, "kill", 3)
	await(t, "node 1 to say that it is alone", func() error {
		h, code := checked(t, c, 1)
		if code != 2 || !h.Old || !h.is("down", "orders") || !h.is("down", "clicks") {
			return fmt.Errorf("exit code %d, %+v", code, h)
		}
		return tells(t, c, 1, 2, 3)
	})
	for _, path := range []string{"/readyz", "/api/health/checks/is-in-service"} {
		if code, text := answered(t, c.Hosts[0], path); code != http.StatusServiceUnavailable || !strings.Contains(text, "majority") {
			t.Errorf("%s: %d %s", path, code, text)
		}
	}
	if _, code := checked(t, c, 2); code != 3 {
		t.Errorf("trine check at a dead node: exit code %d", code)
	}
}

// tells says what a node tells by each protocol that is not so, while some nodes are away.
func tells(t *testing.T, c *nodes.Cluster, node int, away ...int) error {
	t.Helper()
	var wrong []error
	bad := func(format string, args ...any) { wrong = append(wrong, fmt.Errorf(format, args...)) }
	host := c.Hosts[node-1]

	var ns []struct {
		Name    string
		Running bool
	}
	_, text := answered(t, host, "/api/nodes")
	if err := json.Unmarshal([]byte(text), &ns); err != nil {
		return err
	}
	for i, n := range ns {
		if n.Running == slices.Contains(away, i+1) {
			bad("RabbitMQ's API: %s runs: %v", n.Name, n.Running)
		}
	}
	_, text = answered(t, host, "/api/queues/%2F/orders")
	want := map[bool]string{true: `"state":"running"`, false: `"state":"minority"`}[len(away) == 1]
	if !strings.Contains(text, want) {
		bad("RabbitMQ's API says of a quorum queue %s", text)
	}
	if _, text = answered(t, host, "/api/queues/%2F/mails"); !strings.Contains(text, `"state":"down"`) {
		bad("RabbitMQ's API says of a queue on a dead node %s", text)
	}
	code, _ := answered(t, host, "/api/health/checks/node-is-quorum-critical")
	if code != http.StatusServiceUnavailable {
		bad("RabbitMQ's API: no quorum queue needs node %d: %d", node, code)
	}

	cl, err := kgo.NewClient(kgo.SeedBrokers(host + ":9092"))
	if err != nil {
		return err
	}
	defer cl.Close()
	ts, err := kadm.NewClient(cl).ListTopics(t.Context(), "clicks", "votes")
	if err != nil {
		return err
	}
	for name, topic := range ts {
		p := topic.Partitions[0]
		for _, n := range away {
			if slices.Contains(p.ISR, int32(n)) || !slices.Contains(p.OfflineReplicas, int32(n)) {
				bad("Kafka's metadata: %s in sync on %v, offline on %v", name, p.ISR, p.OfflineReplicas)
			}
		}
	}

	const clusterInfo = 106
	resp, err := rocketclient.Call(context.Background(), host+":9876", clusterInfo, nil, "")
	if err != nil {
		return err
	}
	for n := 1; n <= 3; n++ {
		if named := strings.Contains(string(resp.Body), fmt.Sprintf("%q", fmt.Sprint("broker-", n))); named == slices.Contains(away, n) {
			bad("RocketMQ's clusterList has broker-%d: %v", n, named)
		}
	}

	_, text = answered(t, host, "/metrics")
	if want := fmt.Sprintf("trine_nodes_alive %d\n", 3-len(away)); !strings.Contains(text, want) {
		bad("the metrics lack %s", want)
	}
	began := time.Now()
	_, text = answered(t, host, "/metrics/kafka")
	if want := fmt.Sprintf("kafka_topic_partition_in_sync_replica{topic=\"clicks\",partition=\"0\"} %d\n", 3-len(away)); !strings.Contains(text, want) {
		bad("Kafka's metrics lack %s", want)
	}
	if took := time.Since(began); took > 10*time.Second { // Prometheus waits no longer
		bad("Kafka's metrics took %v", took)
	}
	return errors.Join(wrong...)
}

// TestADamagedOnlyCopyIsTold: a disk changes a byte of a topic that has no other copy.
func TestADamagedOnlyCopyIsTold(t *testing.T) {
	dir := t.TempDir()
	c := &nodes.Cluster{Hosts: []string{nodes.Host()}}
	run := func() *nodes.Process {
		p, err := nodes.Start(filepath.Join(dir, "log"), append([]string{"serve", "--data", filepath.Join(dir, "data")},
			at(c.Hosts[0])...)...)
		if err == nil {
			err = p.Await("msg=serving")
		}
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	p := run()
	cl := kafka(t, c.Hosts[0]+":9092", kgo.AllowAutoTopicCreation(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for i := range 20 { // a batch each
		produce(t, cl, "clicks", lines(i, 1))
	}
	if h, code := checked(t, c, 1); code != 0 {
		t.Errorf("before: exit code %d, %+v", code, h)
	}
	p.Stop()
	flips := 0
	err := filepath.WalkDir(filepath.Join(dir, "data"), func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		if i := bytes.Index(b, []byte("message 00010")); err == nil && i >= 0 {
			b[i] ^= 1
			flips++
			err = os.WriteFile(path, b, 0o600)
		}
		return err
	})
	if err != nil || flips == 0 {
		t.Fatalf("%d files changed, %v", flips, err)
	}
	p = run()
	defer p.Stop()
	await(t, "the damage to be told", func() error {
		everything(t, c.Hosts[0]+":9092", "clicks", 9) // reading finds it
		if h, code := checked(t, c, 1); code != 1 || !h.is("damaged", "clicks") {
			return fmt.Errorf("exit code %d, %+v", code, h)
		}
		return nil
	})
	if out, err := nodes.Trine("status", "--http", c.Hosts[0]+":15672"); err != nil || !strings.Contains(out, "DAMAGED") {
		t.Errorf("%v: %s", err, out)
	}
}
