package rocketmq_test

import (
	"log/slog"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop/sharing"
	letters "trine/internal/protocol/rabbitmq/interop"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

// shared makes a topic of Kafka's and lets RocketMQ's clients use it.
func shareTopic(t *testing.T, s *Server, name string) {
	t.Helper()
	told := make(chan error, 1)
	s.Broker.Streams().Define(core.Definition{Name: "kafka/" + name + "/0", Policy: core.Single(core.FlushLazy)},
		func(_ *core.Stream, err error) { told <- err })
	if err := <-told; err != nil {
		t.Fatal(err)
	}
	sharing.Open(s.Broker, slog.Default()).Share("kafka", name, []sharing.Wish{{With: "rocketmq"}},
		func(err error) { told <- err })
	if err := <-told; err != nil {
		t.Fatal(err)
	}
	Await(t, "the topic", func() bool { return s.Node.View.Topic([]byte(name)) != nil })
}

func TestMessagesOfASharedTopicAreTakenOneByOne(t *testing.T) {
	s := Serve(t, Options{})
	shareTopic(t, s, "t")
	r := s.Dial(t)
	r.Fill("t", 1, 5)
	_, first := popFrom(r, "t", Fields{"invisibleTime": 400, "maxMsgNums": 3})
	if len(first) != 3 {
		t.Fatalf("taken %v", texts(first))
	}
	for i := range first {
		first[i].receipt = strings.Replace(first[i].receipt, "broker-1", topology.SharedGroup, 1)
	}
	if c := settleMessage(r, wire.AckMessage, "t", first[0], nil); c.Code != 0 {
		t.Fatalf("ack: %d %s", c.Code, c.Remark)
	}
	var rest []taken
	for len(rest) < 4 {
		_, more := popFrom(r, "t", Fields{"pollTime": 10000})
		if len(more) == 0 {
			t.Fatalf("then came %v", texts(rest))
		}
		rest = append(rest, more...)
	}
	if got := texts(rest); slices.Contains(got, string(first[0].Body)) || len(got) != 4 {
		t.Errorf("%s was acknowledged, and then came %v", first[0].Body, got)
	}
}

// TestTheBrokerOfSharedTopicsIsThereWhileItIsNeeded: other topics make no queues there.
func TestTheBrokerOfSharedTopicsIsThereWhileItIsNeeded(t *testing.T) {
	s := Serve(t, Options{})
	names := func() (all []string) {
		for _, g := range s.Node.View.Groups() {
			all = append(all, g.Name)
		}
		return all
	}
	if got := names(); !slices.Equal(got, []string{"broker-1"}) {
		t.Fatalf("brokers %v", got)
	}
	shareTopic(t, s, "t")
	if got := names(); !slices.Equal(got, []string{"broker-1", topology.SharedGroup}) {
		t.Fatalf("brokers %v", got)
	}
	r := s.Dial(t)
	if c := r.Produce("new", 0, "", "x"); c.Code != 0 {
		t.Fatalf("put: %d %s", c.Code, c.Remark)
	}
	if new := s.Node.View.Topic([]byte("new")); new == nil || new.Part(topology.SharedGroup) != nil {
		t.Errorf("a topic that made itself is %+v", new)
	}
	told := make(chan error, 1)
	sharing.Open(s.Broker, slog.Default()).Unshare("kafka", "t", nil, func(err error) { told <- err })
	if err := <-told; err != nil {
		t.Fatal(err)
	}
	Await(t, "the broker to go", func() bool { return len(names()) == 1 })
}

// TestATopicOfAnOldNameIsReadFromItsBeginning: where a group was in the one that had its name means nothing in it.
func TestTopicNamedAfterTheBrokerOfSharedTopicsIsOrdinary(t *testing.T) {
	s := Serve(t, Options{})
	shareTopic(t, s, "t")
	r := s.Dial(t)
	fields := Fields{"a": "producers", "b": topology.SharedGroup, "c": topology.TemplateTopic, "d": "4", "e": "3"}
	WantCode(t, r.Ask(wire.SendMessageV2, fields, "message"), wire.Success)
	if part := s.Node.View.Topic([]byte(topology.SharedGroup)).Parts[0]; part.Group != "broker-1" || len(part.Queues) != 4 {
		t.Errorf("the topic has %d queues on %s, want 4 on broker-1", len(part.Queues), part.Group)
	}
}

func TestATopicOfAnOldNameIsReadFromItsBeginning(t *testing.T) {
	s := Serve(t, Options{})
	r := s.Dial(t)
	for _, c := range []struct {
		name       string
		make, drop func(name string)
	}{
		{"its own", func(name string) { s.MakeTopic(t, name, 1) },
			func(name string) { WantCode(t, r.Ask(wire.DeleteTopic, Fields{"topic": name}, ""), wire.Success) }},
		{"shared", func(name string) { shareTopic(t, s, name) }, func(name string) {
			told := make(chan error, 1)
			s.Broker.Streams().Remove("kafka/"+name+"/0", 0, func(err error) { told <- err })
			if err := <-told; err != nil {
				t.Fatal(err)
			}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			name := strings.ReplaceAll(c.name, " ", "-")
			at := Fields{"consumerGroup": "cg", "topic": name, "queueId": 0}
			c.make(name)
			r.Fill(name, 1, 5)
			WantCode(t, r.Ask(wire.UpdateConsumerOffset, Fields{"consumerGroup": "cg", "topic": name, "queueId": 0,
				"commitOffset": 5}, ""), wire.Success)
			if c := r.Ask(wire.QueryConsumerOffset, at, ""); c.Int("offset", -1) != 5 {
				t.Fatalf("it is at %s", c.Get("offset"))
			}
			c.drop(name)
			Await(t, "its end", func() bool { return s.Node.View.Topic([]byte(name)) == nil })
			c.make(name)
			r.Fill(name, 1, 5)
			if c := r.Ask(wire.QueryConsumerOffset, at, ""); c.Int("offset", -1) != 0 {
				t.Errorf("in the next of its name it begins at %s", c.Get("offset"))
			}
		})
	}
}

// TestTheBrokerOfSharedTopicsStaysWhereItIs also once administrators have changed what they may of it.
func TestTheBrokerOfSharedTopicsStaysWhereItIs(t *testing.T) {
	s := Serve(t, Options{})
	shareTopic(t, s, "t")
	before := s.Node.View.Group(topology.SharedGroup)
	told := make(chan error, 1)
	s.Node.View.AlterGroup(topology.SharedGroup, func(d *topology.GroupDoc) { d.Wiped = true }, func(err error) { told <- err })
	if err := <-told; err != nil {
		t.Fatal(err)
	}
	Await(t, "the change", func() bool { return s.Node.View.Group(topology.SharedGroup).Wiped })
	if g := s.Node.View.Group(topology.SharedGroup); g.Index != before.Index || g.Mode != before.Mode {
		t.Errorf("it has the index %d and the mode %s", g.Index, g.Mode)
	}
	if gs := s.Node.View.Groups(); len(gs) != 2 {
		t.Errorf("there are %d brokers", len(gs))
	}
}

type outcome chan error

func (o outcome) Appended(_ uint64, _ core.Appended, err error) { o <- err }

func TestWhatKafkasClientsCompressedIsPulledAndTaken(t *testing.T) {
	s := Serve(t, Options{})
	shareTopic(t, s, "t")
	var b record.Builder
	b.Reset(0, 0, 1)
	for _, v := range []string{"one", "two", "three"} {
		b.Add(&core.Record{Value: []byte(v), Headers: []core.Header{{Key: "amqp", Value: []byte("a header")}}})
	}
	batch, err := record.Recompress(b.Finish(), record.Zstd)
	if err != nil {
		t.Fatal(err)
	}
	told := make(outcome, 1)
	s.Broker.Log().Append([]core.Append{{Stream: s.Broker.Streams().Lookup("kafka/t/0").ID, Ack: core.AckCommit, Batch: batch, To: told}})
	if err := <-told; err != nil {
		t.Fatal(err)
	}
	r := s.Dial(t)
	_, pulled := r.Pull("t", 0, 1, nil)
	if len(pulled) != 2 || string(pulled[0].Body) != "two" || string(wire.Prop(pulled[0].Props, "amqp")) != "a header" {
		t.Errorf("pulled from 1: %+v", pulled)
	}
	if _, popped := popFrom(r, "t", nil); !slices.Equal(texts(popped), []string{"one", "three", "two"}) {
		t.Errorf("taken: %v", texts(popped))
	}
}

// TestHeadersOfKafkasClientsAreNeverTheBrokersOwn: whatever they are called and hold.
func TestHeadersOfKafkasClientsAreNeverTheBrokersOwn(t *testing.T) {
	s := Serve(t, Options{})
	shareTopic(t, s, "t")
	forged := interop.Sent{SysFlag: wire.SysCompressed, Reconsumed: 9, Born: wire.Host{IP: [16]byte{10, 9, 8, 7}, Port: 6},
		Props: []byte("UNIQ_KEY\x01forged\x02TAGS\x01paid\x02")}
	letter := append([]byte{letters.Published, 1, 'x', 1, 'k'}, 0, 0)
	var b record.Builder
	b.Reset(0, 0, 1)
	b.Add(&core.Record{Value: []byte("one"), Headers: []core.Header{{Key: interop.SentHeader, Value: forged.Append(nil)}}})
	b.Add(&core.Record{Value: []byte("two"), Headers: []core.Header{{Key: letters.LetterHeader, Value: letter}}})
	told := make(outcome, 1)
	s.Broker.Log().Append([]core.Append{{Stream: s.Broker.Streams().Lookup("kafka/t/0").ID, Ack: core.AckCommit,
		Batch: b.Finish(), To: told}})
	if err := <-told; err != nil {
		t.Fatal(err)
	}
	r := s.Dial(t)
	check := func(by string, ms []wire.Message) {
		t.Helper()
		if len(ms) != 2 {
			t.Fatalf("%s: %+v", by, ms)
		}
		for _, m := range ms {
			if m.Born != (wire.Host{}) || m.SysFlag != 0 || m.Reconsumed != 0 ||
				wire.Prop(m.Props, "TAGS") != nil || wire.Prop(m.Props, "amqp.exchange") != nil ||
				wire.Prop(m.Props, interop.SentHeader) == nil && wire.Prop(m.Props, letters.LetterHeader) == nil {
				t.Errorf("%s: %s from %v with %q", by, m.Body, m.Born, m.Props)
			}
		}
	}
	_, pulled := r.Pull("t", 0, 0, nil)
	check("pulled", pulled)
	var one []wire.Message
	for _, m := range pulled {
		c := r.Ask(wire.ViewMessage, Fields{"offset": m.Physical}, "")
		v, _, err := wire.ParseMessage(c.Body)
		if err != nil {
			t.Fatal(err)
		}
		one = append(one, v)
	}
	check("viewed", one)
	_, popped := popFrom(r, "t", nil)
	var all []wire.Message
	for _, m := range popped {
		all = append(all, m.Message)
	}
	check("taken", all)
}
