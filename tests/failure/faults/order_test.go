//go:build full

package faults

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/tests/support/nodes"
)

// seen is what a reader found where.
type seen struct {
	mu sync.Mutex
	at map[string]string // by partition and offset
}

func (s *seen) add(t *testing.T, who string, partition int, offset int64, body string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.at == nil {
		s.at = map[string]string{}
	}
	key := fmt.Sprint(partition, "/", offset)
	if old, again := s.at[key]; again && old != body {
		t.Errorf("%s finds %q at %s, where %q was", who, body, key, old)
	}
	s.at[key] = body
}

func (s *seen) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.at)
}

// TestEveryProtocolSeesOneLogThroughALeadersDeath has clients of three protocols write into one topic while the node
// that leads it dies and comes back: all find the same at the same offsets, and all that any was told to be written.
func TestEveryProtocolSeesOneLogThroughALeadersDeath(t *testing.T) {
	for down, up := range map[string]string{"kill": "start", "pause": "resume"} {
		t.Run(down, func(t *testing.T) { oneLog(t, down, up) })
	}
}

// follow has a consumer of AMQP's read a partition from its beginning on.
func follow(t *testing.T, host string, part int, to *seen) {
	t.Helper()
	var reader sync.WaitGroup
	t.Cleanup(reader.Wait) // it ends with the connection, which is closed before
	ch := channel(t, host)
	if err := ch.Qos(100, 0, false); err != nil {
		t.Fatal(err)
	}
	ds, err := ch.Consume(fmt.Sprint("k-", part), "", false, false, false, false, amqp.Table{"x-stream-offset": "first"})
	if err != nil {
		t.Fatal(err)
	}
	reader.Go(func() {
		next := int64(0)
		for d := range ds {
			at, _ := d.Headers["x-stream-offset"].(int64)
			if at != next {
				t.Errorf("at %s, after %d comes %d in k-%d", host, next-1, at, part)
			}
			next = at + 1
			to.add(t, "AMQP at "+host, part, at, string(d.Body))
			_ = d.Ack(false)
		}
	})
}

// writers send messages of their own until they are stopped, and remember those that were taken.
type writers struct {
	mu    sync.Mutex
	taken map[string]bool
	each  map[string]int // how many of whom
	stop  chan struct{}
	all   sync.WaitGroup
}

func (w *writers) begin(who string, send func(i int, body string) error) {
	w.all.Go(func() {
		for i := 0; ; i++ {
			select {
			case <-w.stop:
				return
			default:
			}
			body := fmt.Sprint(who, " ", i)
			if err := send(i, body); err == nil {
				w.mu.Lock()
				w.taken[body] = true
				w.each[who]++
				w.mu.Unlock()
			}
		}
	})
}

func (w *writers) counts() map[string]int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.each)
}

// ofEach begins a writer of each protocol's.
func (w *writers) ofEach(t *testing.T, c *nodes.Cluster) {
	t.Helper()
	cl := kafka(t, c.Addresses("9092", 1))
	w.begin("Kafka", func(i int, body string) error {
		return cl.ProduceSync(t.Context(), &kgo.Record{Topic: "k", Key: fmt.Append(nil, i), Value: []byte(body)}).FirstErr()
	})
	ch := channel(t, c.Hosts[1])
	if err := ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	w.begin("AMQP", func(i int, body string) error {
		d, err := ch.PublishWithDeferredConfirm("k", fmt.Sprint(i), true, false, amqp.Publishing{Body: []byte(body)})
		if err == nil && !d.Wait() {
			err = fmt.Errorf("refused")
		}
		return err
	})
	p := c.RocketProducer(t, "p", producer.WithRetry(5))
	w.begin("RocketMQ", func(_ int, body string) error {
		_, err := p.SendSync(t.Context(), primitive.NewMessage("k", []byte(body)))
		return err
	})
}

// whole reads all that a topic has by a client of Kafka's.
func whole(t *testing.T, addr, topic string) *seen {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	reader := kafka(t, addr, kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	ends, err := kadm.NewClient(reader).ListEndOffsets(ctx, topic)
	if err != nil {
		t.Fatal(err)
	}
	total := 0
	ends.Each(func(o kadm.ListedOffset) { total += int(o.Offset) })
	all := &seen{}
	for all.count() < total {
		f := reader.PollFetches(ctx)
		if err := f.Err(); err != nil {
			t.Fatalf("%d of %d records came: %v", all.count(), total, err)
		}
		f.EachRecord(func(r *kgo.Record) { all.add(t, "Kafka", int(r.Partition), r.Offset, string(r.Value)) })
	}
	return all
}

func oneLog(t *testing.T, down, up string) {
	c := devWithDefaultTimeout(t, 3)
	if _, err := kadm.NewClient(kafka(t, c.Addresses("9092", 1))).CreateTopic(t.Context(), 2, 3, nil, "k"); err != nil {
		t.Fatal(err)
	}
	if _, err := nodes.Trine("stream", "share", "kafka/k", "--with", "amqp,rocketmq", "--http", c.Hosts[2]+":15672"); err != nil {
		t.Fatal(err)
	}
	c.Until(t, 2, c.Whole)

	// Who reads all the while, at a node that lives, misses nothing and gets nothing twice.
	live := map[string]*seen{}
	for i, host := range c.Hosts {
		if i == 0 && down == "kill" {
			continue
		}
		live[host] = &seen{}
		for part := range 2 {
			follow(t, host, part, live[host])
		}
	}
	w := &writers{taken: map[string]bool{}, each: map[string]int{}, stop: make(chan struct{})}
	w.ofEach(t, c)
	time.Sleep(time.Second)
	c.Do(t, down, 1)
	time.Sleep(3 * time.Second)
	c.Do(t, up, 1)
	c.Until(t, 2, c.Whole)
	before := w.counts()
	if len(before) != 3 {
		t.Fatalf("taken of each client: %v", before)
	}
	await(t, "every writer to go on", func() error {
		for who, n := range w.counts() {
			if n == before[who] {
				return fmt.Errorf("of %s's client nothing is taken after %v", who, before)
			}
		}
		return nil
	})
	close(w.stop)
	w.all.Wait()

	all := whole(t, c.Hosts[0]+":9092", "k")
	bodies := map[string]bool{}
	for _, b := range all.at {
		bodies[b] = true
	}
	for b := range w.taken {
		if !bodies[b] {
			t.Errorf("%s was taken, and is not there", b)
		}
	}
	t.Logf("%d records, %d of them known to be taken", len(all.at), len(w.taken))

	inbox := &nodes.Inbox{}
	c.RocketConsumer(t, "g", "k", consumer.MessageSelector{Type: consumer.TAG, Expression: "*"}, inbox, nil)
	live["RocketMQ"] = &seen{}
	await(t, "every reader", func() error {
		for _, m := range inbox.Messages() {
			live["RocketMQ"].add(t, "RocketMQ", m.Queue.QueueId, m.QueueOffset, string(m.Body))
		}
		for who, got := range live {
			if n := got.count(); n < len(all.at) {
				return fmt.Errorf("%s has %d of %d records", who, n, len(all.at))
			}
		}
		return nil
	})
	for who, got := range live {
		got.mu.Lock()
		if !maps.Equal(got.at, all.at) {
			t.Errorf("%s has other records than Kafka's client", who)
		}
		got.mu.Unlock()
	}
}
