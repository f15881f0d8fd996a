//go:build full

package console

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"trine/tests/support/nodes"
)

func TestGroupsTransactionsAndBrokersAreManaged(t *testing.T) {
	c, err := nodes.DevAt("127.0.31.1", t.TempDir(), 3) // its own, because the brokers' modes change
	if err != nil {
		t.Fatal(err)
	}
	defer c.Stop()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	client := func(opts ...kgo.Opt) *kgo.Client {
		client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(c.Hosts[0]+":9092"), kgo.AllowAutoTopicCreation())...)
		must(err)
		return client
	}
	send := func(client *kgo.Client, topic string, n int, at time.Time) {
		for range n {
			must(client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte("x"), Timestamp: at}).FirstErr())
		}
	}
	join := func(group, topic string, opts ...kgo.Opt) *kgo.Client {
		member := client(append(opts, kgo.ClientID(group), kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit())...)
		must(member.CommitRecords(t.Context(), member.PollRecords(t.Context(), 1).Records()...))
		return member
	}
	plain, payments := client(), client(kgo.TransactionalID("payments <1>"), kgo.TransactionTimeout(storiesTimeout))
	defer plain.Close()
	defer payments.Close()

	send(plain, "orders", 1, time.Now())
	defer join("billing", "orders", kgo.FetchIsolationLevel(kgo.ReadCommitted())).Close()
	must(payments.BeginTransaction())
	send(payments, "orders", 2, time.Now())

	send(plain, "clicks", 20, time.Now().Add(-14*time.Minute))
	defer join("stuck", "clicks").Close()

	nodes.ShareFromEarliest(t, plain, "workers")
	must(c.API("POST", "guest:guest", "trine/v1/rocketmq/topics", `{"name":"refunds","message_type":"transaction","queues":1}`, nil))
	send(plain, "jobs", 3, time.Now())
	worker := client(kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"))
	defer worker.Close()
	must(worker.PollFetches(t.Context()).Err())

	runStories(t, c, "groups.mjs", "HALF_MESSAGE="+c.SendHalfMessage(t, "cashiers", "refunds", "x"))
}
