//go:build full

package tieredreads

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"trine/internal/launch"
	"trine/internal/service/tier/s3/s3test"
	"trine/tests/support/nodes"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

const timeout = time.Minute

var (
	check  = nodes.Check
	poller = nodes.Poller{Timeout: timeout, Interval: 50 * time.Millisecond}
)

type cluster struct {
	*nodes.Servers
	bucket *s3test.Server
}

// Each scenario begins with an outage, because the nodes cache what they have read.
func TestClientsReadTieredHistory(t *testing.T) {
	c := cluster{bucket: nodes.Must(s3test.Start())(t)}
	t.Cleanup(c.bucket.Close)
	for _, variable := range c.bucket.Env() {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
	c.Servers = nodes.NewServers(t, nodes.Hosts(0, 3), func(*launch.Node) []string {
		return append(c.bucket.Flags(), "--unsafe-tier-fast", "--tier-upload-interval=100ms", "--kafka-replicas=3")
	})
	c.Start(t, timeout)
	for name, scenario := range map[string]func(*testing.T){"kafka": c.kafka, "rabbitmq": c.rabbitMQ, "rocketmq": c.rocketMQ} {
		t.Run(name, scenario)
		c.bucket.Heal()
	}
}

func (c cluster) trine(args ...string) (string, error) {
	return nodes.Trine(append(args, "--http", c.Hosts[1]+":15672")...)
}

// consume runs trine consume on the first partition.
func (c cluster) consume(protocol, name string, flags ...string) (string, error) {
	if protocol != "amqp" {
		flags = append(flags, "--partition=0")
	}
	return c.trine(append([]string{"consume", name, "--protocol", protocol}, flags...)...)
}

// awaitRemote waits until the records of a stream below end are read from the bucket.
func (c cluster) awaitRemote(t *testing.T, stream string, end int) {
	t.Helper()
	poller.Await(t, stream+" to leave the disks", func() error {
		start, err := c.LocalStart(stream)
		if err == nil && start < int64(end) {
			err = fmt.Errorf("the local start is %d, want %d", start, end)
		}
		return err
	})
}

// expectOutage checks that trine consume and a search report the cause. Meanwhile, other consumers run into the outage.
func (c cluster) expectOutage(t *testing.T, protocol, name string) {
	t.Helper()
	searched := make(chan error, 1)
	go func() {
		searched <- c.API("POST", "guest:guest", "trine/v1/messages/search", map[string]any{"protocol": protocol, "name": name, "partition": 0}, nil)
	}()
	_, consumed := c.consume(protocol, name, "--retry-timeout=1ms")
	for what, err := range map[string]error{"trine consume": consumed, "search": <-searched} {
		if err == nil || !strings.Contains(err.Error(), "tiered storage") {
			t.Errorf("%s during the outage: got %v, want an error about tiered storage", what, err)
		}
	}
}

// heal ends the outage. When the test ends, it checks that records were downloaded afterward.
func (c cluster) heal(t *testing.T) {
	before := c.bucket.RecordReads()
	c.bucket.Heal()
	t.Cleanup(func() {
		if c.bucket.RecordReads() == before {
			t.Error("no records were read from the bucket")
		}
	})
}

// expectHistory checks what trine consume prints, and that a search finds the first message.
func (c cluster) expectHistory(t *testing.T, protocol, name string, want []string) {
	t.Helper()
	poller.Await(t, "a search to find "+want[0], func() error {
		var found struct{ Items []struct{ Body string } }
		err := c.API("POST", "guest:guest", "trine/v1/messages/search", map[string]any{"protocol": protocol, "name": name, "text": want[0]}, &found)
		if err == nil && (len(found.Items) != 1 || found.Items[0].Body != want[0]) {
			err = fmt.Errorf("got %+v", found)
		}
		return err
	})
	equal(t, "trine consume", strings.Fields(nodes.Must(c.consume(protocol, name))(t)), want)
}

// numbered returns n bodies, none of which contains another.
func numbered(prefix string, n int) (bodies []string) {
	for i := range n {
		bodies = append(bodies, fmt.Sprintf("%s-%03d", prefix, i))
	}
	return bodies
}

// nextMillisecond returns a time that is later than all messages so far, and not later than the following ones.
func nextMillisecond() int64 {
	at := time.Now().UnixMilli() + 1
	time.Sleep(time.Until(time.UnixMilli(at)))
	return at
}

func equal(t *testing.T, what string, got, want []string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

// expect checks the next bodies that a consumer receives.
func expect(t *testing.T, what string, bodies <-chan string, want []string) {
	t.Helper()
	var got []string
	for deadline := time.After(timeout); len(got) < len(want); {
		select {
		case body := <-bodies:
			got = append(got, body)
		case <-deadline:
			t.Fatalf("%s: timed out after %q, want %q", what, got, want)
		}
	}
	equal(t, what, got, want)
}
