package kafka

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"trine/internal/core"
)

func TestTopicWithAnUnflushedPartitionIsNotDescribedAsFlushed(t *testing.T) {
	s := serve(t, Config{})
	s.topic(t, "orders", 2, nil)
	admin := kadm.NewClient(s.client(t))
	flushMessages := func() string {
		described, err := admin.DescribeTopicConfigs(within(t), "orders")
		if err != nil {
			t.Fatal(err)
		}
		configs := described[0].Configs
		return configs[slices.IndexFunc(configs, func(c kadm.Config) bool { return c.Key == "flush.messages" })].MaybeValue()
	}
	if got := flushMessages(); got != "1" {
		t.Fatalf("flush.messages is %s by default, want 1", got)
	}

	partition := s.core.Streams().Lookup("kafka/orders/1")
	policy := partition.Policy
	policy.Flush = core.FlushLazy
	s.core.ApplyNow(core.Change{Stream: partition.Name, Alter: &core.Alteration{Policy: &policy}})
	s.core.Idle()
	if got := flushMessages(); got != "9223372036854775807" {
		t.Errorf("flush.messages is %s with an unflushed partition, want Kafka's default", got)
	}
}
