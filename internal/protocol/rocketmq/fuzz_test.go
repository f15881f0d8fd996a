package rocketmq_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"trine/internal/front/fronttest"
	"trine/internal/protocol/rocketmq"
	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

// FuzzRequests sends requests of every code with whatever fields and body: none ends the process,
// and each is answered at most once.
func FuzzRequests(f *testing.F) {
	b := fronttest.New(fronttest.RealTime())
	f.Cleanup(b.Close)
	s := rocketmq.New(b, Options{})
	s.Tick(b.Now())
	codes := slices.Sorted(maps.Keys(rocketmq.Rows))
	common := "topic=t\nb=t\ne=0\nc=TBW102\nqueueId=0\ngroup=g\nconsumerGroup=g\nqueueOffset=0\nsubscription=*\nsysFlag=4"
	for _, code := range codes {
		f.Add(int32(code), common, "{}", false)
		f.Add(int32(code), common+"\noffset=-1\nqueueId=-9223372036854775808\nmaxMsgNums=99999999999", `{"mqSet":[null],"acks":[{}]}`, true)
		f.Add(int32(code), "", "", false)
	}
	f.Fuzz(func(_ *testing.T, code int32, fs, body string, binary bool) {
		late := time.AfterFunc(30*time.Second, func() { panic("a request is not done with after 10 s") })
		defer late.Stop()
		w := wire.Writer{}
		form := wire.JSON
		if binary {
			form = wire.Binary
		}
		w.Begin(form, int(code), 1, 0, "")
		for _, line := range strings.Split(fs, "\n") {
			if k, v, ok := strings.Cut(line, "="); ok {
				w.Str(k, v)
			}
		}
		w.Body()
		w.B = append(w.B, body...)
		w.End()
		d := &DeafWire{Broker: b}
		d.Lock()
		c := s.Open("")(d)
		_ = c.Feed(b.Now(), w.B)
		c.Tick(b.Now())
		d.Unlock()
		s.Tick(b.Now())
		d.Lock()
		for open := c.(*rocketmq.Conn); open.Open == 0 && d.Owed != 0; { // what wants no answer may be on its way
			d.Unlock()
			time.Sleep(time.Millisecond) // late ends this where it does not end
			s.Tick(b.Now())
			d.Lock()
		}
		open := c.(*rocketmq.Conn).Open
		c.Closed(b.Now(), nil)
		d.Unlock()
		if open < 0 {
			panic("a request was answered twice")
		}
	})
}

// TestWhatWantsNoAnswerIsOwedUntilItHolds: else a flood of it has no bound.
func TestWhatWantsNoAnswerIsOwedUntilItHolds(t *testing.T) {
	s := Simulate(t, Options{})
	s.MakeTopic(t, "topic", 1)
	d := &DeafWire{Broker: s.Broker}
	d.Lock()
	defer d.Unlock()
	c := s.Open("")(d)
	for code, fs := range map[int]Fields{
		wire.SendMessageV2:        {"a": "pg", "b": "topic", "e": 0},
		wire.UpdateConsumerOffset: {"consumerGroup": "cg", "topic": "topic", "queueId": 0, "commitOffset": 1},
		wire.SendReplyV2:          {"b": "topic", "e": 0, "i": wire.PropReplyClient + "\x01nobody\x02"},
	} {
		w := wire.Writer{}
		w.Begin(wire.JSON, code, 1, wire.FlagOneway, "")
		for k, v := range fs {
			w.Str(k, fmt.Sprint(v))
		}
		w.Body()
		w.End()
		if err := c.Feed(s.Broker.Now(), w.B); err != nil {
			t.Fatal(err)
		}
		if d.Owed == 0 {
			t.Errorf("request %d is owed nothing", code)
		}
		d.Unlock()
		s.Await(t, "it holds", func() bool { d.Lock(); defer d.Unlock(); c.Tick(s.Broker.Now()); return d.Owed == 0 })
		d.Lock()
	}
}

// TestWhoWaitsForMessagesOwesWhatIsKeptOfHim, but for what every such request has: clients have thousands of them.
func TestWhoWaitsForMessagesOwesWhatIsKeptOfHim(t *testing.T) {
	s := Serve(t, Options{})
	s.MakeTopic(t, "topic", 1)
	d := &DeafWire{Broker: s.Broker}
	d.Lock()
	defer d.Unlock()
	c := s.Open("")(d)
	wait := func(flag int32, subscription string) (owed int) {
		was := d.Owed
		for code, fs := range map[int]Fields{
			wire.PullMessage: {"queueOffset": 0, "sysFlag": wire.PullSubscription | wire.PullSuspend,
				"suspendTimeoutMillis": 60000, "subscription": subscription},
			wire.PopMessage: {"pollTime": 60000, "exp": subscription},
		} {
			w := wire.Writer{}
			w.Begin(wire.JSON, code, 1, flag, "")
			w.Str("consumerGroup", "cg")
			w.Str("topic", "topic")
			w.Int("queueId", 0)
			for k, v := range fs {
				w.Str(k, fmt.Sprint(v))
			}
			w.Body()
			w.End()
			if err := c.Feed(s.Broker.Now(), w.B); err != nil {
				t.Fatal(err)
			}
		}
		return d.Owed - was
	}
	if owed := wait(0, "*"); owed != 0 {
		t.Errorf("short requests owe %d bytes", owed)
	}
	if owed := wait(0, strings.Repeat("tag || ", 4000)+"tag"); owed < 50_000 {
		t.Errorf("requests of 28 kB each owe %d bytes", owed)
	}
	if wait(wire.FlagOneway, "*"); c.(*rocketmq.Conn).PendingPulls() != 2 {
		t.Errorf("%d pulls wait, of two that want an answer", c.(*rocketmq.Conn).PendingPulls())
	}
}
