//go:build full

package workloads

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"testing"
	"time"

	"trine/tests/support/nodes"
)

const (
	stalledConsumers = 1000
	stalledFor       = time.Minute
)

// TestStalledConsumersStayConnected runs only AMQP 0-9-1 unless STALLED=all is set, as in make suites.
func TestStalledConsumersStayConnected(t *testing.T) {
	// The consumers of a queue compete for its messages, so its backlog must exceed the buffers of all their sockets.
	const queueBacklog, logBacklog = 60_000, 5000
	specs := []flowSpec{
		{kind: queues, readWith: viaAMQP091, messages: queueBacklog},
		{kind: queues, readWith: viaAMQP10, messages: queueBacklog, prefetch: 1000},
		{kind: queues, readWith: viaSTOMP, messages: queueBacklog, prefetch: 1000},
		{kind: stream, readWith: viaAMQP091, messages: logBacklog, prefetch: 1000},
		{kind: stream, readWith: viaAMQP10, messages: logBacklog, prefetch: 1000},
		{kind: stream, readWith: viaStream, messages: logBacklog, prefetch: 1000},
		{kind: kafkaTopic, partitions: 1, messages: logBacklog, prefetch: 1},
		{kind: rocketTopic, messages: logBacklog, prefetch: 32},
		{kind: mqttTopics, messages: 60, prefetch: 1000},
	}
	if os.Getenv("STALLED") != "all" {
		specs = specs[:1]
	}
	for _, spec := range specs {
		spec.feature, spec.sendWith, spec.pace, spec.size, spec.publishers, spec.batch = plain, viaAMQP091, stalled, 10_000, 4, 10
		spec.consumers = stalledConsumers + 1
		if spec.kind == queues {
			spec.consumers = 1 // the number of queues
		}
		t.Run(fmt.Sprint(spec.kind, ",", spec.readWith), func(t *testing.T) { testStalledConsumers(t, spec) })
	}
}

func testStalledConsumers(t *testing.T, spec flowSpec) {
	r := &run{workload: workload{nodes: 1, memory: 512 * mib, loops: 1, fault: noFault}, t: t, began: time.Now()}
	r.ctx, r.abort = context.WithCancelCause(t.Context())
	r.prepareNodes(nodes.Hosts(0, 1))
	defer r.report()
	r.servers.Start(t, stepMax)
	n, f := r.members[0], newFlow(r, "backlog", spec)
	r.active = []*flow{f}
	r.perform("create", f, f.driver.create)
	r.publish()
	clients := r.newGroup()
	clients.start(n.monitor)
	consume := func(f *flow, consumer int) {
		clients.start(func(ctx context.Context) {
			f.retry(ctx, "consumer", func(ctx context.Context) error { return f.driver.consume(ctx, consumer%f.consumers) })
		})
	}
	for i := range stalledConsumers {
		consume(f, 1+i)
	}
	r.await("connect", stallMax, func() bool { return n.openConnections() >= stalledConsumers })
	sleep(r.ctx, stalledFor)

	spec.pace = fast
	reader := newFlow(r, f.name, spec)
	consume(reader, 0)
	r.await("consume beside them", stallMax, func() bool {
		reader.mu.Lock()
		defer reader.mu.Unlock()
		return reader.received[0] >= min(spec.messages, 5000)
	})
	// A client that does not read cannot notice that it was disconnected, so the node is asked.
	if open := n.openConnections(); open < stalledConsumers {
		t.Errorf("%d connections are open, want at least %d", open, stalledConsumers)
	}
	if line := disconnection.FindString(n.Output()); line != "" {
		t.Errorf("the node has logged: %s", line)
	}
	r.check(n.checkPeak(r.active))
}

var (
	disconnection    = regexp.MustCompile(`.*(unread responses|not reading).*`)
	connectionsGauge = regexp.MustCompile(`(?m)^trine_connections\{.*\} (\d+)$`)
)

// openConnections returns the number of client connections, or 0 if the node does not respond.
func (n *node) openConnections() (total int) {
	metrics, _ := httpGet(n.HTTP, "/metrics")
	for _, match := range connectionsGauge.FindAllSubmatch(metrics, -1) {
		count, _ := strconv.Atoi(string(match[1]))
		total += count
	}
	return total
}
