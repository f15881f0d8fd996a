//go:build full

package workloads

import (
	"fmt"
	"math/rand/v2"
	"time"
)

const (
	kib = 1 << 10
	mib = 1 << 20

	roundTripsMax = 100 // of one client, which limits the duration of a run
	clusterSize   = 3   // unless there is a single node; faults affect the last node
)

// workload is everything that a seed determines.
type workload struct {
	seed    int
	nodes   int
	memory  int // the limit of each node in bytes
	loops   int
	fault   fault
	restart bool // all nodes are killed and restarted before the backlog is consumed
	flows   []flowSpec
}

// fault is the state of the last node while the publishers run.
type fault string

const (
	noFault fault = "none"
	killed  fault = "killed"
	paused  fault = "paused"
)

// flowSpec describes a flow. Each of its consumers must receive all of its messages.
type flowSpec struct {
	kind               kind
	feature            feature
	sendWith, readWith protocol // for queues and streams
	replicated         bool
	partitions         int // for Kafka

	size, messages int
	publishers     int
	batch          int // messages that a publisher sends before it waits or commits
	consumers      int // each has its own queue, session or position
	prefetch       int // messages, or MiB for Kafka
	arrival        arrival
	pace           pace

	consumerPause  time.Duration // for which each consumer stops reading once
	publisherPause time.Duration // between two batches
}

type kind string

const (
	queues      kind = "queues"
	stream      kind = "stream"
	mqttTopics  kind = "mqtt"
	kafkaTopic  kind = "kafka"
	rocketTopic kind = "rocketmq"
	rocketGRPC  kind = "rocketmq-grpc"
)

type protocol string

const (
	viaAMQP091 protocol = "amqp091"
	viaAMQP10  protocol = "amqp10"
	viaSTOMP   protocol = "stomp"
	viaStream  protocol = "stream"
)

type feature string

const (
	plain        feature = "plain"
	unconfirmed  feature = "unconfirmed"
	transactions feature = "transactions"
	deadLetters  feature = "dead-letters"
	delayed      feature = "delayed"
	priorities   feature = "priorities"
	purged       feature = "purged"
	exactlyOnce  feature = "qos2"
	retained     feature = "retained"
	compressed   feature = "compressed"
	compacted    feature = "compacted"

	// Only ordinary applications use these, with AMQP 0-9-1.
	autoAck     feature = "auto-ack"
	ackAtEnd    feature = "ack-at-end"  // one acknowledgment for all messages
	interrupted feature = "interrupted" // the publisher stops at a breakpoint, in the middle of a message
)

// arrival is when the consumers connect.
type arrival string

const (
	early  arrival = "early"  // with the publishers
	late   arrival = "late"   // when the publishers have finished
	absent arrival = "absent" // only to consume the backlog
)

// pace is how the consumers read until it is time to consume the backlog.
type pace string

const (
	fast    pace = "fast"
	slow    pace = "slow"
	stalled pace = "stalled"
)

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func newWorkload(seed int) workload {
	r := rand.New(rand.NewPCG(uint64(seed), 0))
	w := workload{seed: seed, nodes: pick(r, 1, 1, clusterSize), memory: 256 * mib, loops: pick(r, 1, 1, 4), fault: noFault,
		restart: pick(r, false, true)}
	if r.IntN(8) == 0 { // rarely, because the cost of a run grows with the limit
		w.memory = 1024 * mib
	}
	if w.nodes > 1 {
		w.fault = pick(r, noFault, killed, killed, paused)
	}
	// The consumers receive more than the limit in total, so a node that keeps everything in memory is killed.
	volume, flows := w.memory*5/4, pick(r, 1, 1, 2)
	for range flows {
		f := flowSpec{kind: pick(r, queues, queues, queues, queues, stream, mqttTopics, mqttTopics, kafkaTopic, kafkaTopic, kafkaTopic, rocketTopic)}
		f.chooseFeatures(r, &w)
		f.chooseNumbers(r, &w, volume/flows)
		w.flows = append(w.flows, f)
	}
	return w
}

func (f *flowSpec) chooseFeatures(r *rand.Rand, w *workload) {
	f.feature, f.replicated = plain, w.nodes > 1 && pick(r, false, true)
	f.arrival, f.pace = pick(r, early, early, late, late, absent), pick(r, fast, slow, stalled)
	switch f.kind {
	case queues:
		f.feature = pick(r, plain, plain, unconfirmed, unconfirmed, transactions, transactions, deadLetters, delayed, priorities, purged)
		if w.fault != noFault {
			f.feature = pick(r, f.feature, f.feature, unconfirmed) // only these publishers must not wait for a failed queue
		}
		f.sendWith, f.readWith = viaAMQP091, pick(r, viaAMQP091, viaAMQP091, viaAMQP10, viaSTOMP)
		switch f.feature {
		case plain, deadLetters, purged:
			f.sendWith = pick(r, viaAMQP091, viaAMQP10, viaSTOMP)
		case transactions:
			f.sendWith = pick(r, viaAMQP091, viaAMQP091, viaSTOMP)
		}
	case stream:
		f.sendWith, f.readWith = pick(r, viaStream, viaAMQP091, viaAMQP10), pick(r, viaStream, viaAMQP091, viaAMQP10)
		f.replicated = w.nodes > 1
	case mqttTopics:
		f.feature, f.replicated = pick(r, plain, exactlyOnce, retained), w.nodes > 1
	case kafkaTopic:
		f.feature, f.partitions = pick(r, plain, plain, compressed, transactions, compacted), pick(r, 1, 1, 8, 64)
	case rocketTopic:
		f.feature, f.replicated = pick(r, plain, plain, delayed), false
	}
	if f.feature == purged {
		f.arrival = absent
	}
	if f.feature == retained && f.arrival == early {
		f.arrival = late
	}
}

// chooseNumbers divides a volume in bytes among the size of a message, the consumers and the number of messages.
func (f *flowSpec) chooseNumbers(r *rand.Rand, w *workload, volume int) {
	f.size = min(pick(r, 200, 4*kib, 64*kib, mib, mib, 4*mib, 8*mib, 16*mib), f.sizeMax())
	f.size -= pick(r, 0, r.IntN(f.size/2))
	f.consumers = pick(r, 1, 1, 1, 4, 30, 100, 400)
	if f.kind == queues && w.fault != noFault {
		f.consumers = max(f.consumers, clusterSize) // so that the fault affects a queue
	}
	deliveriesMax := 10_000 // limits the CPU time of small messages
	if f.kind == kafkaTopic {
		deliveriesMax = 300_000
	}
	if f.replicated {
		volume, deliveriesMax, f.consumers = volume/2, deliveriesMax/2, min(f.consumers, 100)
	}
	if f.feature == retained {
		volume = min(volume, 400*mib*f.consumers) // two flows must fit into the store's limit of 1 GiB
	}
	f.consumers = min(f.consumers, volume/f.size)
	f.messages = min(volume/f.size, deliveriesMax) / f.consumers
	f.publishers = min(pick(r, 1, 4, 30, 150), f.messages)
	batchBytes := min(w.memory/8, 56*mib) // a transaction can have 64 MiB, including an overhead for each message
	f.batch = max(1, min(pick(r, 1, 100, 5000), batchBytes/f.size), f.messages/f.publishers/roundTripsMax)
	f.prefetch = pick(r, 1, 50, 1000)
	if f.kind != kafkaTopic {
		f.prefetch = max(f.prefetch, f.messages/roundTripsMax)
	}
}

// sizeMax returns the largest body that the flow's protocols allow with the default settings of a node.
func (f *flowSpec) sizeMax() int {
	const envelope = kib // for limits that apply to more than the body
	switch {
	case f.sendWith == viaStream || f.readWith == viaStream || f.feature == compacted:
		return mib - envelope
	case f.sendWith == viaSTOMP:
		return 4*mib - envelope
	case f.kind == rocketTopic:
		return 4 * mib
	case f.sendWith == viaAMQP10 || f.kind == mqttTopics:
		return 16*mib - envelope
	}
	return 16 * mib
}

func (w workload) String() string {
	text := fmt.Sprintf("seed %d: nodes:%d memory:%dMiB loops:%d fault:%s restart:%t", w.seed, w.nodes, w.memory/mib, w.loops, w.fault, w.restart)
	for i, f := range w.flows {
		text += fmt.Sprintf("\nflow%d: %+v", i, f)
	}
	return text
}
