package kafka

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/topics"
)

func tell(t *testing.T, a *kadm.Client, name, value string, brokers ...int32) {
	t.Helper()
	c := kadm.AlterConfig{Op: kadm.SetConfig, Name: name, Value: &value}
	if value == "" {
		c.Op, c.Value = kadm.DeleteConfig, nil
	}
	r, err := a.AlterBrokerConfigs(within(t), []kadm.AlterConfig{c}, brokers...)
	if err != nil || r[0].Err != nil {
		t.Fatal(name, err, r)
	}
}

func TestWhatAllBrokersAreToldIsInForceForTopicsAtOnce(t *testing.T) {
	s := serve(t, Config{AutoCreate: true})
	a := kadm.NewClient(s.client(t))
	own := "60000"
	s.topic(t, "own", 1, map[string]*string{"retention.ms": &own})
	s.topic(t, "plain", 2, nil)
	kept := func(topic string) int64 {
		return s.core.Streams().Lookup(topics.StreamName(topic, 0)).Keep.MsMax
	}
	tell(t, a, "log.retention.ms", "5000")
	if kept("own") != 60000 || kept("plain") != 5000 {
		t.Errorf("kept for %d and %d ms", kept("own"), kept("plain"))
	}
	s.topic(t, "new", 1, nil)
	if kept("new") != 5000 {
		t.Errorf("a new topic is kept for %d ms", kept("new"))
	}
	tell(t, a, "log.retention.ms", "")
	if kept("own") != 60000 || kept("plain") != 604800000 || kept("new") != 604800000 {
		t.Errorf("afterwards kept for %d, %d, %d ms", kept("own"), kept("plain"), kept("new"))
	}

	tell(t, a, "message.max.bytes", "100")
	p := s.client(t, kgo.RecordRetries(0), kgo.ProducerBatchCompression(kgo.NoCompression()))
	big := &kgo.Record{Topic: "plain", Value: make([]byte, 200)}
	if err := p.ProduceSync(within(t), big).FirstErr(); !errors.Is(err, kerr.MessageTooLarge) {
		t.Errorf("200 bytes of 100: %v", err)
	}
	tell(t, a, "message.max.bytes", "")
	big = &kgo.Record{Topic: "plain", Value: make([]byte, 200)}
	if err := p.ProduceSync(within(t), big).FirstErr(); err != nil {
		t.Errorf("200 bytes without a limit: %v", err)
	}
}

func TestWhatAllBrokersAreToldIsInForceForNewTopics(t *testing.T) {
	s := serve(t, Config{AutoCreate: true})
	a := kadm.NewClient(s.client(t))
	partitions := func(name string) int {
		r := kmsg.NewPtrMetadataRequest()
		one := kmsg.NewMetadataRequestTopic()
		one.Topic = &name
		r.Topics, r.AllowAutoTopicCreation = append(r.Topics, one), true
		m, err := r.RequestWith(within(t), s.client(t))
		if err != nil {
			t.Fatal(err)
		}
		if m.Topics[0].ErrorCode != errcode.None {
			return -int(m.Topics[0].ErrorCode)
		}
		return len(m.Topics[0].Partitions)
	}
	if n := partitions("one"); n != 1 {
		t.Errorf("%d partitions, not 1", n)
	}
	tell(t, a, "num.partitions", "3")
	if n := partitions("three"); n != 3 {
		t.Errorf("%d partitions, not 3", n)
	}
	tell(t, a, "auto.create.topics.enable", "false")
	if n := partitions("none"); n != -int(errcode.UnknownTopicOrPartition) {
		t.Errorf("a topic made itself: %d", n)
	}
}

func TestABrokersOwnSettingsAreItsAlone(t *testing.T) {
	s := serve(t, Config{})
	a := kadm.NewClient(s.client(t))
	id := int32(s.core.Self().Node)
	tell(t, a, "leader.replication.throttled.rate", "1000")
	tell(t, a, "leader.replication.throttled.rate", "2000", id)
	cs, err := a.DescribeBrokerConfigs(within(t), id)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range cs[0].Configs {
		if c.Key != "leader.replication.throttled.rate" {
			continue
		}
		if c.MaybeValue() != "2000" || c.Source != kmsg.ConfigSourceDynamicBrokerConfig || len(c.Synonyms) != 2 ||
			*c.Synonyms[1].Value != "1000" {
			t.Errorf("shown as %+v", c)
		}
		return
	}
	t.Error("the setting is not shown")
}
