//go:build full

package workloads

import (
	"cmp"
	"time"
)

const (
	// longTask is shorter than the 30 s after which RabbitMQ itself disconnects a client whose socket is full.
	longTask = 20 * time.Second
	// breakpoint is for clients to which that timeout does not apply.
	breakpoint = 40 * time.Second
	// idlePeriod exceeds the timeouts of up to a minute. Longer ones would take too long to test.
	idlePeriod = 62 * time.Second

	// flushDelay is added to each flush, because those of a test machine may take no time.
	flushDelay = 3 * time.Millisecond

	mqttReceiveMaximum = 65535 // the protocol's default
	rocketPullSize     = 32    // the default of the Java client
)

// application is an ordinary use of a broker, in which nothing fails.
type application struct {
	name  string
	nodes int // 0 means 1
	flows []flowSpec
	delay time.Duration // of its start, so that it uses the CPU while the others wait
	sleep time.Duration // of the machine, after the flows have published

	// nativeDisk omits flushDelay. Only then can a node send to Kafka consumers from mapped files.
	nativeDisk bool
}

func applications() []application {
	return []application{
		{name: "long-tasks", flows: workers(flowSpec{kind: queues})},
		{name: "long-tasks-auto-ack", flows: workers(flowSpec{kind: queues, feature: autoAck})},
		{name: "long-tasks-cluster", nodes: clusterSize, flows: workers(flowSpec{kind: queues})},
		{name: "long-tasks-amqp10", flows: workers(flowSpec{kind: queues, readWith: viaAMQP10, prefetch: 1000})}, // as in Qpid JMS
		{name: "long-tasks-stomp", flows: workers(flowSpec{kind: queues, readWith: viaSTOMP})},
		{name: "long-tasks-stream", flows: workers(flowSpec{kind: stream, readWith: viaStream})},
		{name: "long-tasks-mqtt", flows: workers(flowSpec{kind: mqttTopics})},
		{name: "long-tasks-kafka", flows: workers(flowSpec{kind: kafkaTopic})},
		{name: "long-tasks-kafka-native-disk", flows: workers(flowSpec{kind: kafkaTopic}), nativeDisk: true},
		{name: "debugger", flows: []flowSpec{
			{kind: kafkaTopic, partitions: 30, size: 50 * kib, messages: 600, consumerPause: breakpoint},
			{kind: rocketTopic, size: 50 * kib, messages: 100, consumerPause: breakpoint},
			{kind: rocketGRPC, size: 50 * kib, messages: 100, consumerPause: longTask},
			{kind: queues, messages: 200, prefetch: 10, consumerPause: breakpoint},
			{kind: queues, feature: interrupted, size: 500 * kib, messages: 2, arrival: early},
		}},
		{name: "bursts", delay: 2 * longTask, flows: append(inEachProtocol(flowSpec{messages: 2000, publishers: 20, arrival: early}),
			flowSpec{kind: queues, size: 2 * mib, messages: 4, publishers: 4, arrival: early})},
		{name: "nightly-batch", delay: longTask, flows: []flowSpec{
			{kind: queues, feature: unconfirmed, size: 100, messages: 50_000},
			{kind: queues, feature: transactions, messages: 10_000, batch: 10_000},
			{kind: queues, feature: ackAtEnd, messages: 5000},
			{kind: queues, feature: deadLetters, size: 100, messages: 5000},
			{kind: kafkaTopic, feature: transactions, partitions: 50, size: 100, messages: 20_000, publishers: 4, batch: 5000},
		}},
		{name: "idle", flows: inEachProtocol(flowSpec{messages: 2, batch: 1, arrival: early, publisherPause: idlePeriod})},
		{name: "weekend-sleep", delay: longTask, flows: inEachProtocol(flowSpec{messages: 10}), sleep: 60 * time.Hour},
	}
}

// workers returns consumers whose first task is long, behind a backlog that exceeds the buffers of their sockets.
func workers(f flowSpec) []flowSpec {
	f.consumers, f.size, f.messages, f.batch, f.consumerPause = 16, 50*kib, 200, 20, longTask
	return []flowSpec{f}
}

// bystander needs memory while the clients of an application are paused.
var bystander = flowSpec{kind: kafkaTopic, size: 50 * kib, messages: 60}

func inEachProtocol(f flowSpec) (all []flowSpec) {
	add := func(k kind, p protocol) {
		f.kind, f.sendWith, f.readWith = k, p, p
		all = append(all, f)
	}
	for _, p := range []protocol{viaAMQP091, viaAMQP10, viaSTOMP} {
		add(queues, p)
	}
	add(stream, viaStream)
	for _, k := range []kind{mqttTopics, kafkaTopic, rocketTopic, rocketGRPC} {
		add(k, "")
	}
	return all
}

// withDefaults completes the flow of an application. The prefetch is that of a client with default settings, which is
// unlimited in AMQP 0-9-1 and STOMP.
func (f flowSpec) withDefaults() flowSpec {
	prefetch := map[kind]int{mqttTopics: mqttReceiveMaximum, kafkaTopic: 1, rocketTopic: rocketPullSize, rocketGRPC: rocketPullSize}
	f.prefetch = cmp.Or(f.prefetch, prefetch[f.kind])
	f.size, f.batch, f.partitions = cmp.Or(f.size, kib), cmp.Or(f.batch, 100), cmp.Or(f.partitions, 6)
	f.publishers, f.consumers = cmp.Or(f.publishers, 1), cmp.Or(f.consumers, 1)
	f.arrival, f.pace = cmp.Or(f.arrival, late), fast
	return f
}
