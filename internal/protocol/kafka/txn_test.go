package kafka

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"
)

// TestTransactionsAreReadWholeOrNotAtAll writes some that are committed and some that are aborted, by clients of both
// versions of transactions, and reads what counts.
func TestTransactionsAreReadWholeOrNotAtAll(t *testing.T) {
	old := kversion.V3_8_0()
	for name, opts := range map[string][]kgo.Opt{"version 2": nil, "version 1": {kgo.MaxVersions(old)}} {
		t.Run(name, func(t *testing.T) {
			s := serve(t, Config{})
			s.topic(t, "t", 3, nil)
			ctx := within(t)
			p := s.client(t, append(opts, kgo.TransactionalID("x"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
				kgo.DefaultProduceTopic("t"))...)
			want := map[string]bool{}
			for i := range 10 {
				if err := p.BeginTransaction(); err != nil {
					t.Fatal(err)
				}
				commit := kgo.TransactionEndTry(i%3 != 1)
				for j := range 7 {
					v := fmt.Sprint(i, "/", j)
					if err := p.ProduceSync(ctx, kgo.StringRecord(v)).FirstErr(); err != nil {
						t.Fatal(err)
					}
					if commit {
						want[v] = true
					}
				}
				if err := p.EndTransaction(ctx, commit); err != nil {
					t.Fatal(i, err)
				}
			}
			c := s.client(t, kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
			ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
			defer cancel()
			for len(want) > 0 {
				fs := c.PollFetches(ctx)
				if ctx.Err() != nil {
					t.Fatalf("%d records are missing: %v", len(want), want)
				}
				fs.EachRecord(func(r *kgo.Record) {
					if !want[string(r.Value)] {
						t.Errorf("%s was aborted, or came twice", r.Value)
					}
					delete(want, string(r.Value))
				})
			}
		})
	}
}
