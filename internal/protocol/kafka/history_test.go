package kafka

import (
	"context"
	"reflect"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/statemachine/host"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group"
	"trine/internal/protocol/kafka/groups"
	"trine/internal/protocol/kafka/topics"
)

func TestCommittedOffsetMovesBackToATruncation(t *testing.T) {
	s := serve(t, Config{})
	s.topic(t, "t", 1, nil)
	c, ctx := s.client(t), within(t)
	commit := func(group string, at int64, epoch int32) {
		q := kmsg.NewPtrOffsetCommitRequest()
		q.Group, q.Topics = group, []kmsg.OffsetCommitRequestTopic{{Topic: "t",
			Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: at, LeaderEpoch: epoch}}}}
		if a, err := q.RequestWith(within(t), c); err != nil || a.Topics[0].Partitions[0].ErrorCode != errcode.None {
			t.Fatal(a, err)
		}
	}
	expect := func(group string, want int64) {
		t.Helper()
		q := kmsg.NewPtrOffsetFetchRequest()
		q.Group, q.Topics = group, []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}}
		if a, err := q.RequestWith(within(t), c); err != nil || a.Topics[0].Partitions[0].Offset != want {
			t.Errorf("group %s: got %+v (%v), want offset %d", group, a, err, want)
		}
	}
	s.produce(t, "t", "0", "1")
	s.produce(t, "t", "2", "3")
	commit("behind", 1, -1)
	commit("without-epoch", 4, -1)
	commit("with-epoch", 4, 1)
	s.core.Truncate(s.front.topics.Get("t").Stream(0).Name, 2)
	s.produce(t, "t", "2", "3", "4")
	expect("behind", 1)
	expect("without-epoch", 2)
	expect("with-epoch", 2)
	for stored := int64(4); stored != 2; time.Sleep(20 * time.Millisecond) { // what backups and lag figures see
		co := s.front.groups.Coordinator("without-epoch")
		q := &kmsg.OffsetFetchRequest{Group: "without-epoch"}
		a, err := askWait[*kmsg.OffsetFetchResponse](ctx, co, q.Group, group.Request{Request: q})
		if err != nil || ctx.Err() != nil {
			t.Fatalf("the stored offset is still %d: %v", stored, err)
		}
		stored = a.Topics[0].Partitions[0].Offset
	}
	commit("without-epoch", 5, -1)
	expect("without-epoch", 5)

	commit("late", 4, 1)
	expect("late", 2)
	commit("late", 1, 1)
	expect("late", 1)
	commit("late", 4, int32(s.front.topics.Get("t").Stream(0).Epoch))
	expect("late", 4)
	commit("late", 5, 0)
	expect("late", 5)
}

func TestShareGroupResumesWhereItsPartitionWasTruncated(t *testing.T) {
	s := serve(t, Config{})
	s.topic(t, "jobs", 1, nil)
	m := s.sharer(t, "g", "jobs", "a")
	expect := func(as acks, want string) {
		t.Helper()
		if got := m.fetch(10, as, nil); got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
	expect(nil, "")
	s.produce(t, "jobs", "0")
	s.produce(t, "jobs", "1", "2", "3")
	expect(nil, "0-3x1")
	expect(append(ackOf(0, 1, 1), ackOf(3, 3, 1)...), "")
	s.core.Truncate(s.front.topics.Get("jobs").Stream(0).Name, 1)
	s.produce(t, "jobs", "1", "2", "3", "4")
	expect(nil, "1-4x1")
}

func TestOffsetDoesNotApplyToARecreatedTopicIfItsDeletionWasMissed(t *testing.T) {
	s := serve(t, Config{})
	s.topic(t, "t", 1, nil)
	c, ctx := s.client(t), within(t)
	commit := kmsg.NewPtrOffsetCommitRequest()
	commit.Group, commit.Topics = "g", []kmsg.OffsetCommitRequestTopic{{Topic: "t",
		Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 5}}}}
	if a, err := commit.RequestWith(ctx, c); err != nil || a.Topics[0].Partitions[0].ErrorCode != errcode.None {
		t.Fatal(a, err)
	}
	observer := reflect.ValueOf(s.front.topics.Registry).Elem().FieldByName("observer")
	(*topics.Observer)(observer.Addr().UnsafePointer()).TopicDeleted = func(string) {} // the coordinator is not notified
	s.front.topics.ApplyDocuments([]core.Document{{Key: topics.DocumentKey("t")}})
	s.front.topics.ApplyDocuments([]core.Document{{Key: topics.DocumentKey("t"), Value: topics.Encode([16]byte{0xff, 1}, 1, nil)}})

	q := &kmsg.OffsetFetchRequest{Group: "g", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}}}
	if a, err := q.RequestWith(ctx, c); err != nil || a.Topics[0].Partitions[0].Offset != -1 {
		t.Fatalf("got %+v (%v), want no offset", a, err)
	}
	co := s.front.groups.Coordinator("g")
	for stored := true; stored; time.Sleep(20 * time.Millisecond) {
		a, err := askWait[*kmsg.OffsetFetchResponse](ctx, co, "g", group.Request{Request: &kmsg.OffsetFetchRequest{Group: "g"}})
		if err != nil || ctx.Err() != nil {
			t.Fatalf("the offset is still stored: %v", err)
		}
		stored = len(a.Topics) > 0
	}
}

func askWait[R kmsg.Response](ctx context.Context, co *host.Leader, name string, q group.Request) (R, error) {
	return front.Await(ctx, func(done func(R, error)) {
		groups.Ask(co, name, q, func(a kmsg.Response) { done(a.(R), nil) })
	})
}
