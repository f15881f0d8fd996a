package drill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/admin/health"
	"trine/internal/service/tier/s3/s3test"
)

// tieredSettings make history remote within seconds, but leave a consumer at the end some slack.
var tieredSettings = map[string]string{"remote.storage.enable": "true", "local.retention.ms": "2000"}

// bucketModes can be used with the faults of the bucket.
var bucketModes = []string{"kafka-insync", "kafka-insync-plain", "kafka-majority"}

func (c *local) Bucket() *s3test.Server { return c.bucket }

// historyReader is a consumer that starts at offset 0 when the bucket fails. The verdict is based on what it reads.
type historyReader struct {
	lastRemote int64        // status has predicted that the offsets up to this one become unreadable
	next       atomic.Int64 // the offset that it expects
	started    bool
}

// awaitPrediction waits until status says of each topic that a second of its load depends on the bucket.
func (s *series) awaitPrediction(ctx context.Context) error {
	return retry(ctx, statusPollGap, func() error {
		h, err := s.c.Status(ctx, s.seats.client)
		for _, t := range s.track {
			k := t.w.(*kafkaLoad)
			i := -1
			if h.Bucket != nil {
				i = slices.IndexFunc(h.Bucket.Unreadable, func(r health.RemoteHistory) bool {
					return strings.Contains(r.Stream, k.topic) && r.First == 0 && int(r.Last) >= t.p.rate
				})
			}
			if i < 0 {
				return errors.Join(fmt.Errorf("trine status does not predict that the history of %q depends on the bucket", k.topic), err)
			}
			k.history = &historyReader{lastRemote: int64(h.Bucket.Unreadable[i].Last)}
		}
		return nil
	})
}

// damageBucket breaks the bucket, and starts the readers of history.
func (s *series) damageBucket() (repair func() error) {
	if s.fault == "bucket-stall" {
		s.c.Bucket().Hang()
	} else {
		s.c.Bucket().RemoveBucket()
	}
	var err error
	for _, t := range s.track {
		err = errors.Join(err, t.w.(*kafkaLoad).readHistory())
	}
	return func() error { s.c.Bucket().Heal(); return err }
}

// readHistory starts the reader of history. A reset, or an error that it cannot retry, counts as a client error.
func (k *kafkaLoad) readHistory() error {
	c, err := kgo.NewClient(append(k.options(), kgo.FetchMaxWait(fetchMaxWait), kgo.ConsumeResetOffset(kgo.NoResetOffset()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{k.topic: {0: kgo.NewOffset().At(0)}}))...)
	if err != nil {
		return err
	}
	k.history.started = true
	k.onClose(c.Close)
	k.onClose(background(func(ctx context.Context) {
		for ctx.Err() == nil {
			fetches := c.PollFetches(ctx)
			fetches.EachError(func(_ string, _ int32, err error) {
				if ctx.Err() == nil && !kerr.IsRetriable(err) {
					k.p.ledger.Fail(fmt.Errorf("read history: %w", err))
				}
			})
			fetches.EachRecord(func(r *kgo.Record) {
				if k.history.next.Swap(r.Offset+1) != r.Offset {
					k.p.ledger.Fail(errors.New("the reader of history was reset"))
				}
				k.p.ledger.Read(r.Value, fmt.Sprint(r.Partition), r.Offset, false)
			})
		}
	}))
	return nil
}

// checkBucketFault compares status with what the clients experience, just before the bucket is repaired.
func (s *series) checkBucketFault(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, healthyMax)
	defer cancel()
	cause, _ := s.awaitCause(ctx, s.seats.client, causePattern(s.fault, s.seats.target, s.o.Topology))
	unready := s.c.Healthy(ctx, s.wants(false))
	for _, t := range s.track {
		if cause == "" {
			t.res.Broken = append(t.res.Broken, "trine status did not report the fault until its end")
		} else if unready != nil {
			t.res.Broken = append(t.res.Broken, "during the fault, "+unready.Error())
		}
		if h := t.w.(*kafkaLoad).history; h.next.Load() > h.lastRemote {
			t.res.Broken = append(t.res.Broken, "history was read although trine status predicted that it depends on the bucket")
		}
	}
}
