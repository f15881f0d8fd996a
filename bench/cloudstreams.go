package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	wideWindowBytes = 16 << 20 // unacknowledged by a producer of many streams
	wideWindowMax   = 4096     // messages
	wideConnections = 4        // of AMQP and RocketMQ, whose brokers limit the pending bytes of each connection
)

// workload is a producer without consumers. A stream is a partition, a queue, or a queue of a RocketMQ topic.
type workload struct {
	protocol string // kafka, rocketmq, or the type of an AMQP queue
	streams  int
	size     int     // of a message
	skewed   bool    // stream n receives a share that is proportional to 1/(n+1)
	rate     float64 // messages per second; 0 is unlimited
	single   bool    // the producer waits for each acknowledgment
}

// streamSender starts to send a message to a stream, and calls done when the broker has responded.
type streamSender func(stream int, body []byte, done func(error))

func (w workload) String() string {
	streams := map[string]string{"kafka": "Kafka partitions", "rocketmq": "RocketMQ queues"}[w.protocol]
	text := fmt.Sprintf("%s: %d, messages of %d bytes", cmp.Or(streams, w.protocol+" queues"), w.streams, w.size)
	switch {
	case w.single:
		return text + ", one at a time"
	case w.rate > 0:
		return text + fmt.Sprintf(", %g per second", w.rate)
	case w.skewed:
		return text + ", skewed"
	}
	return text
}

// run measures the workload, including the copies that the broker makes afterward.
func (w workload) run(ctx context.Context, r *cloudRun) error {
	f, err := r.newWorkloadFlow(ctx, w)
	if err != nil {
		return err
	}
	return r.measureLoad(ctx, loadPlan{main: f, settle: !w.single})
}

// newWorkloadFlow creates the streams, writes a byte to each, and returns their producer.
func (r *cloudRun) newWorkloadFlow(ctx context.Context, w workload) (f *flow, err error) {
	f = &flow{size: w.size, rate: w.rate, window: w.window()}
	var send streamSender
	switch w.protocol {
	case "kafka":
		var t *cloudTopic
		t, err = r.newTopicFor(ctx, w)
		send = t.sender(ctx)
	case "rocketmq":
		f.window = min(f.window, wideConnections*rocketThreads)
		send, err = r.newRocketSender(ctx, w.streams, (f.window+rocketThreads-1)/rocketThreads)
	default:
		send, err = r.newQueueSender(w.protocol, w.streams)
	}
	if err == nil && w.protocol != "kafka" { // a new topic already has its records
		first := &flow{window: min(f.window, rocketThreads), send: func(n int64, done func(error)) { send(int(n), []byte{0}, done) }}
		err = first.fill(ctx, w.streams)
	}
	body, pick := make([]byte, w.size), w.picker()
	f.send = func(n int64, done func(error)) { send(pick(n), body, done) }
	return f, err
}

func (w workload) window() int {
	if w.single {
		return 1
	}
	return min(max(wideWindowBytes/w.size, 1), wideWindowMax)
}

// picker returns a function that selects the stream of the nth message. All runs get the same sequence.
func (w workload) picker() func(n int64) int {
	if !w.skewed {
		return func(n int64) int { return int(n % int64(w.streams)) }
	}
	bounds, total := make([]float64, w.streams), 0.0
	for i := range bounds {
		total += 1 / float64(i+1)
		bounds[i] = total
	}
	random := rand.New(rand.NewPCG(1, 1))
	return func(int64) int {
		stream, _ := slices.BinarySearch(bounds, random.Float64()*total)
		return stream
	}
}

// newTopicFor creates a topic with a replica on each node. It raises the limits on size only if the records require that.
func (r *cloudRun) newTopicFor(ctx context.Context, w workload) (*cloudTopic, error) {
	const defaultBatchBytes, overhead = 1_000_000, 4 << 10
	limit := w.size + overhead
	if limit <= defaultBatchBytes {
		return r.newTopic(ctx, w.streams, r.row.nodes)
	}
	r.topicConfig = map[string]*string{"max.message.bytes": new(strconv.Itoa(limit))}
	return r.newTopic(ctx, w.streams, r.row.nodes, kgo.ProducerBatchMaxBytes(int32(limit)), kgo.BrokerMaxWriteBytes(int32(limit+overhead)))
}

// newQueueSender declares queues, each of which is served by one of several connections.
func (r *cloudRun) newQueueSender(kind string, count int) (streamSender, error) {
	channels, queues := make([]*amqp.Channel, min(count, wideConnections)), make([]string, count)
	for i := range channels {
		var err error
		if channels[i], err = r.newChannel(); err != nil {
			return nil, err
		}
	}
	errs := make([]error, len(channels))
	var declaring sync.WaitGroup
	for i, ch := range channels {
		declaring.Go(func() {
			errs[i] = ch.Confirm(false)
			for n := i; n < count && errs[i] == nil; n += len(channels) {
				queues[n], errs[i] = declareDurable(ch, kind)
			}
		})
	}
	declaring.Wait()
	return func(stream int, body []byte, done func(error)) {
		publishPersistent(channels[stream%len(channels)], queues[stream], body, done)
	}, errors.Join(errs...)
}

// workloadRow returns a row that measures a workload for a short time.
func workloadRow(name string, nodes int, flush flushMode, w workload) *cloudRow {
	row := &cloudRow{name: name, what: fmt.Sprintf("%v, %s", w, flush), peer: w.protocol, nodes: nodes, flush: flush,
		warm: 3 * time.Second, span: 15 * time.Second, run: w.run}
	switch {
	case w.protocol == "classic" || w.protocol == "quorum":
		row.peer, row.what = "rabbitmq", w.String()
	case w.protocol != "rocketmq":
	case nodes > 1:
		row.layout, row.what = dledgerGroup, w.String()+", DLedger"
	case flush == flushed:
		row.layout = flushingBroker
	default:
		row.layout = oneBroker
	}
	return row
}

// flushedRows returns the rows that measure flushed data in many streams.
func flushedRows() []*cloudRow {
	const size = 16 << 10
	return []*cloudRow{
		workloadRow("wide-30", 1, flushed, workload{protocol: "kafka", streams: 30, size: size}),
		workloadRow("wide-300", 1, flushed, workload{protocol: "kafka", streams: 300, size: size}),
		workloadRow("queues-32", 1, flushed, workload{protocol: "classic", streams: 32, size: size}),
		workloadRow("queues-320", 1, flushed, workload{protocol: "classic", streams: 320, size: size}),
		workloadRow("acks-single", 3, flushed, workload{protocol: "kafka", streams: 1, size: smallBytes, single: true}),
		workloadRow("acks-paced", 3, flushed, workload{protocol: "kafka", streams: 30, size: smallBytes, rate: 2000}),
		{name: "crash", what: "a start after a crash, with -data in 1,000 flushed partitions", peer: "kafka", nodes: 1, flush: flushed,
			fills: true, run: startAfterCrash},
		{name: "replay", what: "a consumer of 1,000 flushed partitions that are not cached", peer: "kafka", nodes: 1, flush: flushed,
			fills: true, span: 15 * time.Second, run: replayCold},
	}
}

// durabilityRows returns the rows that compare Kafka and RocketMQ in each flush mode.
func durabilityRows() (rows []*cloudRow) {
	for _, mode := range []flushMode{flushed, unflushed, defaultFlush} {
		add := func(name string, nodes int, w workload) {
			rows = append(rows, workloadRow(fmt.Sprint(mode, "-", name), nodes, mode, w))
		}
		add("kafka-bulk", 1, workload{protocol: "kafka", streams: 30, size: bulkBytes})
		add("kafka-single", 1, workload{protocol: "kafka", streams: 1, size: smallBytes, single: true})
		add("kafka-replicated", 3, workload{protocol: "kafka", streams: 1, size: smallBytes, single: true})
		add("rocket-bulk", 1, workload{protocol: "rocketmq", streams: 30, size: bulkBytes})
		add("rocket-single", 1, workload{protocol: "rocketmq", streams: 1, size: smallBytes, single: true})
	}
	return rows
}
