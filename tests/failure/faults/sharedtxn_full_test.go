//go:build full

package faults

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/tests/support/nodes"
)

// TestTransactionSpansProtocolsThroughLeaderKills runs the example in docs/SHARING.md 1,000 times, and aborts every
// tenth transaction. Meanwhile, it kills the leader of each topic and then the transaction coordinator.
func TestTransactionSpansProtocolsThroughLeaderKills(t *testing.T) {
	c := dev(t, 3)
	for _, command := range []string{
		"topic create orders --partitions 1 --replicas 3 --setting min.insync.replicas=2",
		"broker alter broker-1 --mode dledger",
		"topic create shipments --broker broker-1 --queues 1",
		"queue create invoices --type stream",
		"stream share rocketmq/shipments --with kafka",
		"stream share amqp/invoices --with kafka",
	} {
		if _, err := nodes.Trine(append(strings.Fields(command), "--http", c.Hosts[0]+":15672")...); err != nil {
			t.Fatal(err)
		}
	}
	c.Until(t, 1, c.Whole)
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()

	var orders, invoices bodyLog
	var shipments nodes.Inbox
	reader := kafka(t, c.Addresses("9092", 0), kgo.ConsumeTopics("orders"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	running.Go(func() {
		for ctx.Err() == nil {
			reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) { orders.add(string(r.Value)) })
		}
	})
	running.Go(func() { followStream(ctx, c.Hosts, "invoices", &invoices) })
	c.RocketConsumer(t, "warehouse", "shipments", consumer.MessageSelector{}, &shipments, nil)

	w := &transactionWriter{t: t, seeds: c.Addresses("9092", 0), undecided: map[string]bool{}}
	for _, stream := range []string{"kafka/orders/0", "rocket/shipments/broker-1/0", "amqp/q/%2F/invoices", "coordinator"} {
		victim := 0
		for _, s := range c.Until(t, 1, c.Whole).Streams {
			if s.Name == stream {
				victim = s.Leader
			}
		}
		if stream == "coordinator" {
			victim = int(kadm.NewClient(reader).FindTxnCoordinators(ctx, "checkout")["checkout"].NodeID)
		}
		if victim <= 0 {
			t.Fatalf("%s has no leader", stream)
		}
		w.run(ctx, 50)
		done := make(chan struct{})
		running.Go(func() { defer close(done); w.run(ctx, 200) })
		c.Do(t, "kill", victim)
		if <-done; ctx.Err() != nil {
			t.Fatalf("only %d transactions finished in time", w.finished)
		}
		c.Do(t, "start", victim)
	}
	if len(w.committed) != 900 {
		t.Fatalf("%d transactions were committed, want 900", len(w.committed))
	}

	last := w.committed[len(w.committed)-1]
	for !slices.Contains(orders.all(), last) && ctx.Err() == nil {
		time.Sleep(50 * time.Millisecond)
	}
	want := orders.all() // it also tells the outcome of the commits that failed
	same(t, "Kafka consumer", slices.DeleteFunc(slices.Clone(want), func(body string) bool { return w.undecided[body] }), w.committed)
	shipped := func() []string { return slices.Compact(slices.Sorted(slices.Values(shipments.Texts()))) } // it may get duplicates
	for (len(invoices.all()) < len(want) || len(shipped()) < len(want)) && ctx.Err() == nil {
		time.Sleep(50 * time.Millisecond)
	}
	same(t, "AMQP consumer", invoices.all(), want)
	same(t, "RocketMQ consumer", shipped(), want)
}

// transactionWriter writes one record to each of the three topics in each transaction.
type transactionWriter struct {
	t                  *testing.T
	seeds              string
	client             *kgo.Client
	finished, attempts int
	committed          []string
	undecided          map[string]bool // the commit failed, so either outcome is correct
}

// run completes n more transactions. After an error, it repeats the transaction with a new client and new records.
func (w *transactionWriter) run(ctx context.Context, n int) {
	for end := w.finished + n; w.finished < end && ctx.Err() == nil; {
		if w.client == nil {
			w.client = kafka(w.t, w.seeds, kgo.TransactionalID("checkout"))
		}
		w.attempts++
		if err := w.write(ctx, fmt.Sprintf("order %06d", w.attempts), w.finished%10 != 0); err != nil {
			w.t.Logf("attempt %d: %v", w.attempts, err)
			w.client.Close()
			w.client = nil
			continue
		}
		w.finished++
	}
}

func (w *transactionWriter) write(ctx context.Context, body string, commit bool) error {
	if err := w.client.BeginTransaction(); err != nil {
		return err
	}
	var records []*kgo.Record
	for _, topic := range []string{"orders", "shipments", "invoices"} {
		records = append(records, &kgo.Record{Topic: topic, Value: []byte(body)})
	}
	if err := w.client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	err := w.client.EndTransaction(ctx, kgo.TransactionEndTry(commit))
	if commit && err != nil {
		w.undecided[body] = true
	} else if commit {
		w.committed = append(w.committed, body)
	}
	return err
}

// bodyLog collects the messages of a consumer that runs in another goroutine.
type bodyLog struct {
	mu     sync.Mutex
	bodies []string
}

func (l *bodyLog) add(body string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bodies = append(l.bodies, body)
}

func (l *bodyLog) all() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.bodies)
}

// followStream consumes a RabbitMQ stream until ctx ends. After an error, it continues on the next node.
func followStream(ctx context.Context, hosts []string, name string, to *bodyLog) {
	next := int64(0)
	consume := func(conn *amqp.Connection) {
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { conn.Close() })()
		ch, err := conn.Channel()
		if err != nil || ch.Qos(100, 0, false) != nil {
			return
		}
		deliveries, err := ch.Consume(name, "", false, false, false, false, amqp.Table{"x-stream-offset": next})
		if err != nil {
			return
		}
		for d := range deliveries {
			to.add(string(d.Body))
			next = d.Headers["x-stream-offset"].(int64) + 1
			_ = d.Ack(false) // if it fails, the deliveries end
		}
	}
	for i := 0; ctx.Err() == nil; i++ {
		if conn, err := amqp.Dial("amqp://" + hosts[i%len(hosts)]); err == nil {
			consume(conn)
		}
		time.Sleep(50 * time.Millisecond)
	}
}
