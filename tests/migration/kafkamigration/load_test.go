//go:build full

package kafkamigration

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// writer is an application that produces numbered records, and that can be restarted with another address.
type writer struct {
	name, topic string
	transacts   bool // it aborts every third transaction

	mu           sync.Mutex
	sent         int
	acknowledged []*kgo.Record
	stop         func()
}

const recordsPerRound = 20

// start stops the writer, and starts it as a client of c.
func (w *writer) start(t *testing.T, c *cluster, options ...kgo.Opt) {
	if w.stop != nil {
		w.stop()
	}
	if options = append(options, as("app"), kgo.ProducerLinger(0)); w.transacts {
		options = append(options, kgo.TransactionalID(w.name))
	}
	client := c.client(t, options...)
	context.AfterFunc(t.Context(), client.Close) // nothing else cancels an idempotent write
	stopped, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		defer client.Close()
		for round := 0; stopped.Err() == nil; round++ {
			if err := w.round(t.Context(), client, round%3 != 2); err != nil && t.Context().Err() == nil {
				t.Errorf("writer %s: %v", w.name, err)
				return
			}
			time.Sleep(20 * time.Millisecond)
		}
	})
	w.stop = func() { stop(); running.Wait() }
	t.Cleanup(w.stop)
}

func (w *writer) round(ctx context.Context, client *kgo.Client, commit bool) error {
	if w.transacts {
		if err := client.BeginTransaction(); err != nil {
			return err
		}
	}
	records := make([]*kgo.Record, recordsPerRound)
	for i := range records {
		w.sent++
		records[i] = &kgo.Record{Topic: w.topic, Key: fmt.Appendf(nil, "key %d", w.sent%500),
			Value: fmt.Appendf(nil, "%s %d %100s", w.name, w.sent, "")}
	}
	err := client.ProduceSync(ctx, records...).FirstErr()
	if w.transacts && err == nil {
		err = client.EndTransaction(ctx, kgo.TransactionEndTry(commit))
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if err == nil && (!w.transacts || commit) {
		w.acknowledged = append(w.acknowledged, records...)
	}
	return err
}

func (w *writer) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.acknowledged)
}

// awaitProgress waits until a counter has grown.
func awaitProgress(t *testing.T, what string, count func() int) {
	t.Helper()
	before := count()
	eventually(t, func() error {
		if count() < before+5*recordsPerRound {
			return fmt.Errorf("%s makes no progress", what)
		}
		return nil
	})
}

// checkStored checks that the log has each acknowledged record at its offset and in order, and no other of the writer.
func (w *writer) checkStored(t *testing.T, log map[position]*kgo.Record) {
	t.Helper()
	last := map[int32]int64{}
	for _, r := range w.acknowledged {
		if stored := log[position{r.Partition, r.Offset}]; stored == nil || string(stored.Value) != string(r.Value) {
			t.Fatalf("%q was acknowledged at offset %d of partition %d, which has %s", r.Value, r.Offset, r.Partition, describe(stored))
		}
		if previous, ok := last[r.Partition]; ok && r.Offset <= previous {
			t.Fatalf("%q is out of order", r.Value)
		}
		last[r.Partition] = r.Offset
	}
	stored := 0
	for _, r := range log {
		if strings.HasPrefix(string(r.Value), w.name+" ") {
			stored++
		}
	}
	if stored != len(w.acknowledged) {
		t.Fatalf("writer %s: %d records are stored, but %d were acknowledged", w.name, stored, len(w.acknowledged))
	}
	t.Logf("writer %s: %d records are stored once and in order", w.name, stored)
}

// group is an application whose instances read a topic as one consumer group.
type group struct {
	name, topic string
	modern      bool // it uses the new consumer protocol

	mu       sync.Mutex
	seen     map[position]int
	received int
}

// member is an instance of a group.
type member struct {
	stop     func()
	received func() int
}

func (g *group) start(t *testing.T, c *cluster) member {
	options := []kgo.Opt{as("app"), kgo.ConsumerGroup(g.name), kgo.ConsumeTopics(g.topic), kgo.FetchMaxWait(time.Second),
		kgo.AutoCommitInterval(500 * time.Millisecond), kgo.FetchIsolationLevel(kgo.ReadCommitted())}
	if g.modern {
		options = append(options, kgo.ServerSideBalancer())
	}
	client, received := c.client(t, options...), 0
	stopped, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for stopped.Err() == nil {
			fetches := client.PollFetches(stopped)
			g.mu.Lock()
			if g.seen == nil {
				g.seen = map[position]int{}
			}
			for r := range fetches.RecordsAll() {
				g.seen[position{r.Partition, r.Offset}]++
				g.received++
				received++
			}
			g.mu.Unlock()
		}
		_ = client.CommitUncommittedOffsets(t.Context()) // a failure causes duplicates
		client.Close()
	})
	m := member{stop: func() { stop(); running.Wait() }, received: func() int {
		g.mu.Lock()
		defer g.mu.Unlock()
		return received
	}}
	t.Cleanup(m.stop)
	return m
}

// awaitAll waits until the group has received every record of the log, and returns the number of duplicates.
func (g *group) awaitAll(t *testing.T, log map[position]*kgo.Record) (duplicates int) {
	t.Helper()
	eventually(t, func() error {
		g.mu.Lock()
		defer g.mu.Unlock()
		for at, r := range log {
			if g.seen[at] == 0 && !r.Attrs.IsControl() {
				return fmt.Errorf("group %s has not received %+v", g.name, at)
			}
		}
		duplicates = g.received - len(g.seen)
		return nil
	})
	return duplicates
}
