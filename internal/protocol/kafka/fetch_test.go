package kafka

import (
	"context"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/kafka/errcode"
)

// TestASessionTellsOnlyWhatIsNew speaks Fetch by name and by id, as one client.
func TestASessionTellsOnlyWhatIsNew(t *testing.T) {
	for _, v := range []int16{7, 12, 18} {
		p := newPeer(t, Config{})
		id := p.make("t", 3, nil)
		session := int32(0)
		next := func(epoch int32, q *kmsg.FetchRequest) *kmsg.FetchResponse {
			q.SessionID, q.SessionEpoch, q.MaxWaitMillis = session, epoch, 20
			r := ask[*kmsg.FetchResponse](p, q, v)
			session = r.SessionID
			return r
		}
		nothing := func() *kmsg.FetchRequest {
			q := fetchFrom("t", id, 0)
			q.Topics = nil
			return q
		}
		if r := next(0, fetchFrom("t", id, 0, 0, 1, 2)); session == 0 || len(r.Topics[0].Partitions) != 3 {
			t.Fatalf("version %d: %+v", v, r)
		}
		if r := next(1, nothing()); r.ErrorCode != 0 || len(r.Topics) != 0 {
			t.Fatalf("version %d: nothing is new, and it says %+v", v, r)
		}
		ask[*kmsg.ProduceResponse](p, produceTo("t", id, -1, map[int32][]byte{1: testBatch(1, "v")}), 13)
		r := next(2, nothing())
		if len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 ||
			r.Topics[0].Partitions[0].Partition != 1 || len(r.Topics[0].Partitions[0].RecordBatches) == 0 {
			t.Fatalf("version %d: %+v", v, r)
		}
		if r = next(3, fetchFrom("t", id, 1, 1)); len(r.Topics) != 0 {
			t.Fatalf("version %d: what was read is told again: %+v", v, r)
		}
		known := session
		if r = next(9, nothing()); r.ErrorCode != errcode.InvalidFetchSessionEpoch {
			t.Fatalf("version %d: %+v", v, r)
		}
		q := nothing()
		gone := kmsg.NewFetchRequestForgottenTopic()
		gone.Topic, gone.TopicID, gone.Partitions = "t", id, []int32{0, 1, 2}
		q.ForgottenTopics = append(q.ForgottenTopics, gone)
		session = known
		if r = next(4, q); r.ErrorCode != 0 || session != 0 {
			t.Fatalf("version %d: a session of nothing goes on: %+v", v, r)
		}
		session = known
		if r = next(5, nothing()); r.ErrorCode != errcode.FetchSessionIDNotFound {
			t.Fatalf("version %d: %+v", v, r)
		}
	}
}

// TestClientsOfEveryAgeReadWhatEachWrote has franz-go speak as clients of older
// versions of Kafka did, down to those whose messages were no batches yet.
func TestClientsOfEveryAgeReadWhatEachWrote(t *testing.T) {
	s := serve(t, Config{})
	ages := map[string]*kversion.Versions{"0.8.2": kversion.V0_8_2(), "0.9": kversion.V0_9_0(),
		"0.11": kversion.V0_11_0(), "now": nil}
	codecs := map[string]kgo.CompressionCodec{"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(),
		"snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression()}
	client := func(v *kversion.Versions, opts ...kgo.Opt) *kgo.Client {
		if v != nil {
			opts = append(opts, kgo.MaxVersions(v), kgo.DisableIdempotentWrite())
		}
		return s.client(t, opts...)
	}
	s.topic(t, "ages", 1, nil)
	ctx := within(t)
	n := 0
	for age, v := range ages {
		for codec, c := range codecs {
			p := client(v, kgo.ProducerBatchCompression(c), kgo.DefaultProduceTopic("ages"))
			for range 3 {
				r := &kgo.Record{Key: []byte(age), Value: []byte(strings.Repeat(codec, 50))}
				if err := p.ProduceSync(ctx, r).FirstErr(); err != nil {
					t.Fatalf("%s with %s: %v", age, codec, err)
				}
				n++
			}
			p.Close()
		}
	}
	for age, v := range ages {
		c := client(v, kgo.ConsumeTopics("ages"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		for i := 0; i < n; {
			fs := c.PollFetches(ctx)
			if err := fs.Err(); err != nil {
				t.Fatalf("%s reads %d of %d: %v", age, i, n, err)
			}
			for _, r := range fs.Records() {
				if r.Offset != int64(i) || ages[string(r.Key)] == nil && string(r.Key) != "now" ||
					len(r.Value) < 150 {
					t.Fatalf("%s reads at %d: %v", age, i, r)
				}
				i++
			}
		}
		c.Close()
	}
}

func TestConsumersInARackAreSentToACopyThere(t *testing.T) {
	p := newPeer(t, Config{NearestCopy: true})
	id := p.make("t", 1, nil)
	p.b.SetNodes([]core.NodeInfo{{Peer: p.b.Self(), Alive: true, Self: true, Rack: "a"},
		{Peer: core.Peer{Node: 2}, Alive: true, Rack: "b"}, {Peer: core.Peer{Node: 3}, Rack: "c"}})
	st := &p.f.topics.Get("t").Partition(0).Stream
	s := *st.Load()
	s.Members = []core.Member{{Node: s.Leader, InSync: true}, {Node: 2, InSync: true},
		{Node: 3, InSync: true}}
	st.Store(&s)
	ask[*kmsg.ProduceResponse](p, produceTo("t", id, -1, map[int32][]byte{0: testBatch(1, "v")}), 13)
	for rack, want := range map[string]int32{"": -1, "a": -1, "b": 2, "c": -1, "d": -1} {
		q := fetchFrom("t", id, 0, 0)
		q.Rack = rack
		r := ask[*kmsg.FetchResponse](p, q, 12).Topics[0].Partitions[0]
		if r.PreferredReadReplica != want || (len(r.RecordBatches) > 0) != (want < 0) || r.HighWatermark != 1 {
			t.Errorf("rack %q: %+v", rack, r)
		}
	}
}

// TestAPartitionWithNothingYoungIsEmptied: whoever sets a short retention.ms to purge
// a topic finds it empty, however little is in it.
func TestAPartitionWithNothingYoungIsEmptied(t *testing.T) {
	s := serve(t, Config{RetentionEach: 50 * core.Millisecond})
	short := "300"
	s.topic(t, "short", 1, map[string]*string{"retention.ms": &short})
	s.topic(t, "long", 1, nil)
	ctx := within(t)
	p := s.client(t)
	for _, topic := range []string{"short", "long"} {
		for i := range 3 {
			if err := p.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: fmt.Append(nil, i)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	a := kadm.NewClient(p)
	start := func(topic string) int64 {
		o, err := a.ListStartOffsets(ctx, topic)
		if err != nil {
			t.Fatal(err)
		}
		at, _ := o.Lookup(topic, 0)
		return at.Offset
	}
	if at := start("short"); at != 0 {
		t.Fatal("young records are gone, up to", at)
	}
	for start("short") != 3 {
		if ctx.Err() != nil {
			t.Fatal("the old records stay")
		}
		time.Sleep(20 * time.Millisecond)
	}
	if at := start("long"); at != 0 {
		t.Fatal("records that shall stay are gone, up to", at)
	}
}

// TestOldRequestsForOffsetsAreAnswered: clients of 0.9 and before ask by version 0.
func TestOldRequestsForOffsetsAreAnswered(t *testing.T) {
	p := newPeer(t, Config{})
	id := p.make("t", 1, nil)
	ask[*kmsg.ProduceResponse](p, produceTo("t", id, -1, map[int32][]byte{0: testBatch(5, "v")}), 13)
	for time, want := range map[int64]int64{-1: 5, -2: 0, 1: 0} {
		q := kmsg.NewPtrListOffsetsRequest()
		rt := kmsg.NewListOffsetsRequestTopic()
		rt.Topic = "t"
		rp := kmsg.NewListOffsetsRequestTopicPartition()
		rp.Timestamp, rp.MaxNumOffsets = time, 1
		rt.Partitions = append(rt.Partitions, rp)
		q.Topics = append(q.Topics, rt)
		r := ask[*kmsg.ListOffsetsResponse](p, q, 0).Topics[0].Partitions[0]
		if r.ErrorCode != 0 || len(r.OldStyleOffsets) != 1 || r.OldStyleOffsets[0] != want {
			t.Errorf("at %d: %+v", time, r)
		}
	}
}

// TestReadersAreServedWhatTheyAskFor: the rules of sizes and waits.
func TestReadersAreServedWhatTheyAskFor(t *testing.T) {
	p := newPeer(t, Config{})
	id := p.make("t", 2, nil)
	for range 3 {
		ask[*kmsg.ProduceResponse](p, produceTo("t", id, -1,
			map[int32][]byte{0: testBatch(1, strings.Repeat("x", 2000))}), 13)
	}
	read := func(edit func(q *kmsg.FetchRequest)) (int, time.Duration) {
		q := fetchFrom("t", id, 0, 0)
		edit(q)
		began := time.Now()
		r := ask[*kmsg.FetchResponse](p, q, 12)
		bs, err := record.Split(r.Topics[0].Partitions[0].RecordBatches)
		if err != nil {
			t.Fatal(err)
		}
		return len(bs), time.Since(began)
	}
	if n, _ := read(func(q *kmsg.FetchRequest) { q.MaxBytes = 1 }); n != 1 {
		t.Errorf("%d batches where one byte is allowed: the first is always whole", n)
	}
	if n, _ := read(func(q *kmsg.FetchRequest) { q.MaxBytes = math.MaxInt32 }); n != 3 {
		t.Errorf("%d batches without a limit", n)
	}
	if n, d := read(func(q *kmsg.FetchRequest) {
		q.MinBytes, q.MaxWaitMillis = 1<<20, 200
	}); n != 3 || d < 190*time.Millisecond {
		t.Errorf("%d batches after %v, where more was wanted for 200 ms", n, d)
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		time.Sleep(50 * time.Millisecond)
		if ctx.Err() == nil {
			p.append("t", 0, testBatch(1, "late"))
		}
	}()
	if n, d := read(func(q *kmsg.FetchRequest) {
		q.MaxWaitMillis, q.Topics[0].Partitions[0].FetchOffset = 60_000, 3
	}); n != 1 || d > 50*time.Second {
		t.Errorf("%d batches after %v, where one came soon", n, d)
	}
}

// append adds a batch beside the connection.
func (p *peer) append(topic string, partition int32, batch []byte) {
	s := p.f.topics.Get(topic).Partition(partition).Stream.Load()
	p.b.Log().Append([]core.Append{{Stream: s.ID, Batch: batch}})
}
