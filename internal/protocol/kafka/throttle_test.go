package kafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"trine/internal/core"
	"trine/internal/protocol/kafka/topics"
)

// TestReplicationIsThrottledAsBrokersAreTold: what kafka-reassign-partitions --throttle sets, and
// what its --verify takes back.
func TestReplicationIsThrottledAsBrokersAreTold(t *testing.T) {
	told := make(chan core.Copying, 100)
	s := serve(t, Config{Copying: func(c core.Copying) { told <- c }})
	a, id := kadm.NewClient(s.client(t)), int32(s.core.Self().Node)
	for _, c := range []struct {
		name, value string
		want        core.Copying
	}{
		{"follower.replication.throttled.rate", "1000", core.Copying{TakeBytesMax: 1000}},
		{"leader.replication.throttled.rate", "2000", core.Copying{TakeBytesMax: 1000, GiveBytesMax: 2000}},
		{"follower.replication.throttled.rate", "", core.Copying{GiveBytesMax: 2000}},
		{"leader.replication.throttled.rate", "", core.Copying{}},
	} {
		tell(t, a, c.name, c.value, id)
		for got, end := (core.Copying{TakeBytesMax: -1}), time.After(30*time.Second); got != c.want; {
			select {
			case got = <-told:
			case <-end:
				t.Fatalf("%s = %q: %+v, not %+v", c.name, c.value, got, c.want)
			}
		}
	}
}

func TestProtectedTopicsAcceptOnlyThrottles(t *testing.T) {
	const leaders = "leader.replication.throttled.replicas"
	const throttles = leaders + "=0:1;follower.replication.throttled.replicas=0:2"
	p := newPeer(t, Config{})
	p.share("shared")
	for topic, stored := range map[string]string{topics.ConsumerOffsets: "0:1", topics.TransactionState: "0:1", topics.ShareGroupState: "0:1", "shared": ""} {
		if topics.IsInternal(topic) {
			created := make(chan error, 1)
			p.f.topics.CreateInternal(topic, func(err error) { created <- err })
			if err := <-created; err != nil {
				t.Fatal(err)
			}
		}
		refusal := p.setConfigs(topic, throttles)
		if got := p.f.topics.Get(topic).Settings.Written[leaders]; refusal != "" || got != stored {
			t.Errorf("%s: got refusal %q and value %q, want no refusal and %q", topic, refusal, got, stored)
		}
		for _, invalid := range []string{throttles + ";retention.ms=1", leaders + "=all"} {
			refusal = p.setConfigs(topic, invalid)
			if refusal == "" {
				t.Errorf("%s: %s was accepted", topic, invalid)
			}
		}
	}
	if _, exists := p.b.Cluster().Get(topics.DocumentKey("shared")); exists {
		t.Error("the shared topic has become a Kafka topic")
	}
}
