package rocketmq_test

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq"
	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

func setAttributes(r *Client, topic, attributes string) wire.Command {
	return r.Ask(wire.CreateTopic, Fields{"topic": topic, "readQueueNums": 1, "writeQueueNums": 1, "attributes": attributes}, "")
}

func TestTieringAttributesTakeEffect(t *testing.T) {
	s := Serve(t, Options{HasBucket: true})
	r := s.Dial(t)
	want := core.Tiering{}
	for _, step := range []struct {
		attributes string
		tier       core.Tiering
		refusal    string
	}{
		{attributes: "+local.retention.ms=0,+remote.storage.enable=false"},
		{attributes: "+remote.storage.enable=yes", refusal: "true or false or delete"},
		{attributes: "+remote.storage.enable=true,+cleanup.policy=COMPACTION", refusal: "COMPACTION"},
		{attributes: "+remote.storage.enable=TRUE", tier: core.Tiering{Upload: true, LocalMs: 1}},
		{attributes: "+local.retention.ms=-1,+local.retention.bytes=500,+reserve.time=5", tier: core.Tiering{Upload: true, LocalBytes: 500}},
		{attributes: "-remote.storage.enable"},
		{attributes: "+cleanup.policy=COMPACTION", refusal: "remote.storage.enable=delete"},
		{attributes: "+cleanup.policy=COMPACTION,+remote.storage.enable=delete", tier: core.Tiering{Discard: true}},
	} {
		got := setAttributes(r, "t", step.attributes)
		if (got.Code == wire.Success) != (step.refusal == "") || !strings.Contains(string(got.Remark), step.refusal) {
			t.Fatalf("%s: got code %d, %q; want %q", step.attributes, got.Code, got.Remark, step.refusal)
		}
		if got.Code == wire.Success {
			want = step.tier
		}
		if tier := s.Node.View.Topic([]byte("t")).Parts[0].Queues[0].Stream.Load().Keep.Tier; tier != want {
			t.Fatalf("%s: got %+v, want %+v", step.attributes, tier, want)
		}
	}
}

func TestTieringIsRefusedWhereItCannotWork(t *testing.T) {
	with, without := Serve(t, Options{HasBucket: true}).Dial(t), Serve(t, Options{}).Dial(t)
	for _, topic := range []string{"%RETRY%g", "rmq_sys_wheel_timer", "SCHEDULE_TOPIC_XXXX"} {
		WantCode(t, setAttributes(with, topic, "+remote.storage.enable=true"), wire.InvalidParameter)
	}
	if got := setAttributes(without, "t", "+remote.storage.enable=true"); !strings.Contains(string(got.Remark), "--tier-url") {
		t.Errorf("without a bucket: got code %d, %q", got.Code, got.Remark)
	}
}

// A read from the bucket ends with each object. Here, the size of the messages has the same effect.
func TestShortReadDoesNotLetLowerPrioritiesOvertake(t *testing.T) {
	r := Serve(t, Options{}).Dial(t)
	WantCode(t, r.Ask(wire.CreateTopic, Fields{"topic": "t", "readQueueNums": 2, "writeQueueNums": 2,
		"attributes": "+message.type=PRIORITY"}, ""), wire.Success)
	for _, queue := range []int{0, 1, 1} {
		WantCode(t, r.Produce("t", queue, "", strings.Repeat("x", 1+queue*100_000)), wire.Success)
	}
	var queues []int
	for range 3 {
		_, messages := popFrom(r, "t", nil)
		for _, m := range messages {
			queues = append(queues, int(m.Queue))
		}
	}
	if want := []int{1, 1, 0}; !slices.Equal(queues, want) {
		t.Errorf("got messages from the queues %v, want %v", queues, want)
	}
}

func TestPopLeavesOutQueueThatWaitsForTheBucket(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "t", 2)
	r := s.Dial(t)
	WantCode(t, r.Produce("t", 0, "", "history"), wire.Success)
	var reads atomic.Int64
	s.Broker.Fail(func(verb, name string) error {
		if verb != "read" || name != "rocket/t/broker-1/0" {
			return nil
		}
		reads.Add(1)
		return core.Fail(verb, core.Unavailable, "tiered storage")
	})
	began := time.Now()
	for range 20 {
		WantCode(t, r.Produce("t", 1, "", "live"), wire.Success)
		if _, got := popFrom(r, "t", Fields{"pollTime": 30000}); !slices.Equal(texts(got), []string{"live"}) {
			t.Fatalf("during the outage: got %q", texts(got))
		}
	}
	if got, want := reads.Load(), 2*(1+int64(time.Since(began)/time.Second)); got > want {
		t.Errorf("the unavailable queue was read %d times, want at most %d", got, want)
	}
}

// bucketOutage is a broker whose leaders answer reads, but find all records in a bucket that is unavailable.
type bucketOutage struct{ front.Core }

func (b bucketOutage) Log() front.Log { return unavailableHistory{b.Core.Log()} }

type unavailableHistory struct{ front.Log }

func (l unavailableHistory) Read(r core.Read, done func([]core.ReadAnswer)) {
	l.Log.Read(r, func(answers []core.ReadAnswer) {
		if a := &answers[0]; len(a.Batches) > 0 {
			a.Batches, a.Err = nil, core.Fail("read", core.Unavailable, "tiered storage")
		}
		done(answers)
	})
}

func TestPullReportsTheBacklogDuringAnOutageOfTheBucket(t *testing.T) {
	s, _ := serveWithBacklog(t)
	other := &Server{Broker: s.Broker, Front: rocketmq.New(bucketOutage{s.Broker}, Options{HoldMax: core.Millisecond})}
	s.Broker.Idle() // until the new front end knows the queues
	other.Run(t, other.Listen(t))
	if c, _ := other.Dial(t).Pull("t", 0, 1, nil); c.Code != wire.PullNotFound || c.Int("nextBeginOffset", 0) != 1 || c.Int("maxOffset", 0) != 5 {
		t.Errorf("got code %d (%s), nextBeginOffset %s, maxOffset %s", c.Code, c.Remark, c.Get("nextBeginOffset"), c.Get("maxOffset"))
	}
}
