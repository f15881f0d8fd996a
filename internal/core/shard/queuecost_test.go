package shard

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// queueClient publishes to and consumes from a queue on a single node.
type queueClient struct {
	*testCluster
	node    *testNode
	stream  core.StreamID
	unacked []core.Lend
}

func (q *queueClient) Lent(ls []core.Lend) { q.unacked = append(q.unacked, ls...) }

func (q *queueClient) Drained(core.ConsumerID, int64) {}

func (q *queueClient) Ended(core.ConsumerID, error) {}

func newQueueClient(t testing.TB) *queueClient {
	c := newTestCluster(t, 1)
	id := c.create(core.Definition{Name: "q", Policy: core.Majority(1), At: []core.NodeID{1},
		Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}})
	return &queueClient{testCluster: c, node: c.nodes[0], stream: id}
}

// ask makes requests in one step, and runs the node until nothing follows from them. No time passes.
func (q *queueClient) ask(asks ...request.Request) {
	n := q.node
	for _, a := range asks {
		n.inbox = append(n.inbox, Event{Kind: Asked, Ask: a})
	}
	for len(n.inbox) > 0 {
		events := n.inbox
		n.inbox = nil
		q.perform(n, q.step(n, events...))
	}
}

func (q *queueClient) publish(n int, r core.Record) {
	for r.Stamp = -1; n > 0; n -= 1000 {
		records := make([]core.Record, min(n, 1000))
		for i := range records {
			records[i] = r
		}
		q.ask(&request.Append{Appends: []core.Append{{Stream: q.stream, Records: records}}})
	}
}

func (q *queueClient) attach(consumers, prefetch int) {
	var asks []request.Request
	for i := range core.ConsumerID(consumers) {
		asks = append(asks, &request.Attach{Holder: q, Done: func(error) {},
			Args: &core.Attach{Stream: q.stream, Consumer: i + 1, Messages: int32(prefetch), Renew: true, Bytes: 1 << 50}})
	}
	q.ask(asks...)
}

// BenchmarkQueueGrowth measures the cost of publishing, delivering and acknowledging one message, at two sizes.
func BenchmarkQueueGrowth(b *testing.B) {
	for _, c := range []struct{ consumers, prefetch, backlog int }{
		{1000, 1, 0}, {10_000, 1, 0}, {1000, 1, 1000}, {10_000, 1, 10_000}, {1, 20_000, 20_000}, {1, 200_000, 200_000},
	} {
		b.Run(fmt.Sprintf("consumers=%d/prefetch=%d/backlog=%d", c.consumers, c.prefetch, c.backlog), func(b *testing.B) {
			q, random := newQueueClient(b), rand.New(rand.NewPCG(1, 1))
			q.attach(c.consumers, c.prefetch)
			q.publish(c.backlog, core.Record{})
			for b.Loop() {
				q.publish(1, core.Record{})
				i, last := random.IntN(len(q.unacked)), len(q.unacked)-1
				l := q.unacked[i]
				q.unacked[i], q.unacked = q.unacked[last], q.unacked[:last]
				q.ask(&request.Settle{Settles: []core.Settle{{Stream: q.stream, Consumer: l.Consumer,
					Verdicts: []core.Verdict{{From: l.Offset, To: l.Offset, Outcome: core.Accept}}}}})
			}
		})
	}
}

// BenchmarkDeliveriesWaitingForTheDisk grants consumers credit for a whole backlog at once.
func BenchmarkDeliveriesWaitingForTheDisk(b *testing.B) {
	for _, messages := range []int{20_000, 200_000} {
		b.Run(fmt.Sprint(messages), func(b *testing.B) {
			for b.Loop() {
				b.StopTimer()
				q := newQueueClient(b)
				q.attach(1, 0)
				q.publish(messages, core.Record{Value: make([]byte, 250)})
				c := q.node.copies[q.stream]
				_ = c.ProposeUrgent(c.Queue.Redeliver(c.Next))
				q.publish(1, core.Record{})
				q.node.dropTail(c)
				q.unacked = make([]core.Lend, 0, messages)
				b.StartTimer()
				if q.ask(&request.Credit{Args: &core.Credit{Stream: q.stream, Consumer: 1, Messages: int32(messages)}}); len(q.unacked) != messages {
					b.Fatalf("%d deliveries", len(q.unacked))
				}
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*messages), "ns/message")
		})
	}
}

// BenchmarkPublishToABacklogWithTTLs includes the checkpoints, which list the expiry time of each message.
func BenchmarkPublishToABacklogWithTTLs(b *testing.B) {
	for _, backlog := range []int{50_000, 500_000} {
		b.Run(fmt.Sprint(backlog), func(b *testing.B) {
			const messages = 40_000
			for b.Loop() {
				b.StopTimer()
				q := newQueueClient(b)
				q.publish(backlog, core.Record{Expires: 1 << 41})
				b.StartTimer()
				q.publish(messages, core.Record{Expires: 1 << 41, Value: make([]byte, 1000)})
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*messages), "ns/message")
		})
	}
}
