package kafka

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/group"
	"trine/internal/protocol/kafka/sharegroup/inflight"
)

func TestOnlyFailuresOfAShareConsumerCountAsDeliveries(t *testing.T) {
	locked := func(do func(*conn.Conn, core.Now)) func(*peer) {
		return func(p *peer) { p.locked(func() { do(p.c, p.w.Now()) }) }
	}
	acknowledgeWithoutLeader := func(p *peer) {
		topic := p.f.topics.Get("t")
		led := topic.Partition(0).Stream.Load()
		leaderless := *led
		leaderless.Leader = 0
		topic.Partition(0).Stream.Store(&leaderless)
		ask[*kmsg.ShareFetchResponse](p, shareFetchFrom(topic.ID, 1, ackOf(0, 0, inflight.Accept)), 1)
		topic.Partition(0).Stream.Store(led)
	}
	uncounted := []int16{1, 1, 1, 1, 1, 1}
	for _, c := range []struct {
		name string
		fail func(*peer)
		want []int16
	}{
		{"consumer crashes", func(*peer) {}, []int16{1, 2, 3, 4, 5}},
		{"node stops", locked((*conn.Conn).Shut), uncounted},
		{"node is isolated", locked(func(c *conn.Conn, now core.Now) { c.Redirect(now, &front.Reach{Isolated: true}) }), uncounted},
		{"partition has no leader", acknowledgeWithoutLeader, uncounted},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := serve(t, Config{})
			s.topic(t, "t", 1, nil)
			s.tellGroup(t, "g", "share.auto.offset.reset", "earliest")
			s.produce(t, "t", "job")
			id := s.reads(t, "g", "t", 0)
			var counts []int16
			for range c.want {
				p := &peer{t: t, b: s.core, f: s.front, w: &testWire{b: s.core}}
				p.c = p.f.Open(p.w).(*conn.Conn)
				got := ask[*kmsg.ShareFetchResponse](p, shareFetchFrom(id, 0, nil), 1).Topics[0].Partitions[0]
				for _, r := range got.AcquiredRecords {
					counts = append(counts, r.DeliveryCount)
				}
				if !slices.Equal(counts, c.want[:max(len(counts), 1)]) || len(got.AcquiredRecords) == 0 {
					t.Fatalf("got the delivery counts %v and code %d, want %v", counts, got.ErrorCode, c.want)
				}
				c.fail(p)
				p.locked(func() { p.c.Closed(p.b.Now(), nil) })
			}
		})
	}
}

func TestShareConsumerContinuesAfterALateAcknowledgment(t *testing.T) {
	const lockMs = 200
	s := serve(t, Config{Groups: group.Config{Shares: group.ShareConfig{LockMs: lockMs}}})
	s.topic(t, "jobs", 1, nil)
	s.tellGroup(t, "g", "share.auto.offset.reset", "earliest")
	var refused atomic.Bool
	c := s.client(t, kgo.ShareGroup("g"), kgo.ConsumeTopics("jobs"), kgo.FetchMaxWait(20*time.Millisecond),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			if errors.Is(results.Error(), kerr.InvalidRecordState) {
				refused.Store(true)
			}
		}))
	ctx := within(t)
	receive := func() {
		t.Helper()
		s.produce(t, "jobs", "job")
		if fetches := c.PollFetches(ctx); fetches.NumRecords() == 0 {
			t.Fatalf("received no record (acknowledgment refused: %v): %v", refused.Load(), fetches.Err())
		}
	}
	// On a busy machine, the client can acquire the record again before it is paused.
	for !refused.Load() {
		receive()
		c.PauseFetchTopics("jobs")
		time.Sleep(3 * lockMs * time.Millisecond)
		c.MarkAcks(kgo.AckAccept)
		if err := c.FlushAcks(ctx); err != nil {
			t.Fatal(err)
		}
		c.ResumeFetchTopics("jobs")
	}
	// The client follows a leader hint in the background, so the first fetch can precede it.
	for range 3 {
		receive()
	}
}

// shareFetchFrom returns a request of the group "g" for one record of partition 0.
func shareFetchFrom(topic [16]byte, epoch int32, as acks) *kmsg.ShareFetchRequest {
	return &kmsg.ShareFetchRequest{GroupID: new("g"), MemberID: new("a"), ShareSessionEpoch: epoch, MaxWaitMillis: 30_000,
		MinBytes: 1, MaxBytes: 1 << 20, MaxRecords: 1, BatchSize: 1, Topics: []kmsg.ShareFetchRequestTopic{{TopicID: topic,
			Partitions: []kmsg.ShareFetchRequestTopicPartition{{AcknowledgementBatches: as}}}}}
}
