//go:build full

package faults

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	copied  = 6000 // records
	copiers = 3
)

// TestCopiesAreExactWhileNodesRestart: three copiers read a topic as a group, and write what they read to another, in
// transactions. Each node is killed once. Whoever reads what is committed finds each record once.
func TestCopiesAreExactWhileNodesRestart(t *testing.T) {
	b := threeBrokers(t)
	cl := kafka(t, b.seeds, kgo.DefaultProduceTopic("copied-from"))
	if _, err := kadm.NewClient(cl).CreateTopics(t.Context(), 6, 3, nil, "copied-from", "copied-to"); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	var all sync.WaitGroup
	defer all.Wait()
	defer stop()
	for i := range copiers {
		all.Go(func() {
			for ctx.Err() == nil {
				if err := copyOn(ctx, b.seeds, fmt.Sprint("copier-", i)); err != nil && ctx.Err() == nil {
					t.Logf("copier %d begins again: %v", i, err)
				}
			}
		})
	}
	all.Go(func() {
		for i := range copied {
			cl.Produce(ctx, kgo.StringRecord(strconv.Itoa(i)), nil)
			if i%100 == 99 {
				time.Sleep(200 * time.Millisecond) // 12 s for all
			}
		}
	})
	for node := 1; node <= 3; node++ {
		time.Sleep(time.Second)
		b.do("kill", node)
		time.Sleep(time.Second)
		b.do("start", node)
	}
	reader := kafka(t, b.seeds, kgo.ConsumeTopics("copied-to"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	seen, last := map[string]int{}, time.Now()
	for len(seen) < copied || time.Since(last) < 2*time.Second { // what comes twice may come late
		poll, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		reader.PollFetches(poll).EachRecord(func(r *kgo.Record) {
			if seen[string(r.Value)]++; seen[string(r.Value)] > 1 {
				t.Errorf("record %s is there %d times", r.Value, seen[string(r.Value)])
			}
			last = time.Now()
		})
		if cancel(); time.Since(last) > time.Minute {
			t.Fatalf("only %d of %d records were copied", len(seen), copied)
		}
	}
}

// copyOn copies until ctx ends, or its transactional id is of no use any more.
func copyOn(ctx context.Context, seeds, id string) error {
	s, err := kgo.NewGroupTransactSession(kgo.SeedBrokers(strings.Split(seeds, ",")...), kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Second),
		kgo.ConsumerGroup("copiers"), kgo.ConsumeTopics("copied-from"), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.DefaultProduceTopic("copied-to"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.SessionTimeout(6*time.Second), kgo.HeartbeatInterval(500*time.Millisecond))
	if err != nil {
		return err
	}
	defer s.Close()
	for ctx.Err() == nil {
		f := s.PollRecords(ctx, 100)
		if f.NumRecords() == 0 {
			continue
		}
		if err := s.Begin(); err != nil {
			return err
		}
		f.EachRecord(func(r *kgo.Record) { s.Produce(ctx, &kgo.Record{Value: r.Value}, nil) })
		end, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
		_, err := s.End(end, kgo.TryCommit)
		if cancel(); err != nil {
			return err
		}
	}
	return nil
}
