//go:build full

package protocols

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"trine/tests/migration/standby/site"
	"trine/tests/support/nodes"
)

func timeout(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), site.Timeout)
	t.Cleanup(cancel)
	return ctx
}

func kafka(t *testing.T, s *site.Site, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	defaults := []kgo.Opt{kgo.SeedBrokers(strings.Split(s.Addresses("9092", 0), ",")...), kgo.MetadataMinAge(100 * time.Millisecond),
		kgo.FetchMaxWait(time.Second), kgo.RetryBackoffFn(func(int) time.Duration { return 200 * time.Millisecond })}
	client := nodes.Must(kgo.NewClient(append(defaults, options...)...))(t)
	t.Cleanup(client.Close)
	return client
}

// bothSites makes a client find whichever cluster is the primary. The standby of a selection accepts clients too, so
// they must not try it before the takeover.
func (o *takeover) bothSites() kgo.Opt {
	if strings.HasPrefix(o.name, "copied-") {
		return kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			if o.from.Nodes[0].PID() == 0 && o.to.Ready(1, "?role=primary") == nil {
				address = o.to.Hosts[0] + ":9092"
			}
			return new(net.Dialer).DialContext(ctx, network, address)
		})
	}
	return kgo.SeedBrokers(strings.Split(o.from.Addresses("9092", 0)+","+o.to.Addresses("9092", 0), ",")...)
}

func produce(t *testing.T, client *kgo.Client, topic string, values ...string) {
	t.Helper()
	for _, value := range values {
		check(t, client.ProduceSync(timeout(t), &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr())
	}
}

// createTopic creates a topic with one partition, whose records are the numbers below n.
func createTopic(t *testing.T, s *site.Site, topic string, n int) *kgo.Client {
	t.Helper()
	client := kafka(t, s)
	nodes.Must(kadm.NewClient(client).CreateTopic(timeout(t), 1, int16(len(s.Hosts)), nil, topic))(t)
	for i := range n {
		produce(t, client, topic, fmt.Sprint(i))
	}
	return client
}

func poll(t *testing.T, client *kgo.Client, n int) (records []*kgo.Record, values []string) {
	t.Helper()
	for ctx := timeout(t); len(records) < n; {
		fetches := client.PollRecords(ctx, n-len(records))
		check(t, fetches.Err())
		records = append(records, fetches.Records()...)
	}
	for _, r := range records {
		values = append(values, string(r.Value))
	}
	return records, values
}

func identity(t *testing.T, s *site.Site, topic string) string {
	t.Helper()
	m := nodes.Must(kadm.NewClient(kafka(t, s)).Metadata(timeout(t), topic))(t)
	check(t, m.Topics.Error())
	return m.Topics[topic].ID.String()
}

func consumerGroup(t *testing.T, o *takeover) func(*testing.T) {
	createTopic(t, o.from, o.name, 10)
	options := []kgo.Opt{kgo.ConsumerGroup(o.name), kgo.ConsumeTopics(o.name), kgo.DisableAutoCommit(), kgo.ServerSideBalancer()}
	first := kafka(t, o.from, options...)
	records, _ := poll(t, first, 4)
	check(t, first.CommitRecords(timeout(t), records...))
	first.Close()
	id := identity(t, o.from, o.name)
	return func(t *testing.T) {
		equal(t, "topic ID", identity(t, o.to, o.name), id)
		produce(t, kafka(t, o.to), o.name, "after")
		records, values := poll(t, kafka(t, o.to, options...), 7)
		equal(t, "records", values, strings.Fields("4 5 6 7 8 9 after"))
		equal(t, "offset after the takeover", records[6].Offset, 10+o.skip)
	}
}

func shareGroup(t *testing.T, o *takeover) func(*testing.T) {
	nodes.ShareFromEarliest(t, createTopic(t, o.from, o.name, 3), o.name)
	first := kafka(t, o.from, kgo.ShareGroup(o.name), kgo.ConsumeTopics(o.name))
	records, _ := poll(t, first, 3)
	for _, r := range records {
		r.Ack(kgo.AckAccept)
	}
	check(t, first.FlushAcks(timeout(t)))
	first.Close()
	produce(t, kafka(t, o.from), o.name, "3", "4", "5")
	return func(t *testing.T) {
		produce(t, kafka(t, o.to), o.name, "after")
		_, values := poll(t, kafka(t, o.to, kgo.ShareGroup(o.name), kgo.ConsumeTopics(o.name)), 4)
		equal(t, "records", values, strings.Fields("3 4 5 after"))
	}
}

// transaction leaves a transaction open. It continues after a switch, and is aborted by a promotion.
func transaction(t *testing.T, o *takeover) func(*testing.T) {
	createTopic(t, o.from, o.name, 0)
	options := []kgo.Opt{kgo.TransactionalID(o.name), kgo.TransactionTimeout(10 * time.Minute)}
	producer := kafka(t, o.from, append(options, o.bothSites())...)
	commit := func(producer *kgo.Client, value string) {
		check(t, producer.BeginTransaction())
		produce(t, producer, o.name, value)
		check(t, producer.EndTransaction(timeout(t), kgo.TryCommit))
	}
	commit(producer, "committed")
	check(t, producer.BeginTransaction())
	produce(t, producer, o.name, "open")
	return func(t *testing.T) {
		want := []string{"committed", "next"}
		if !o.promoted {
			produce(t, producer, o.name, "continued")
			check(t, producer.EndTransaction(timeout(t), kgo.TryCommit))
			want = []string{"committed", "open", "continued", "next"}
		} else {
			admin := kadm.NewClient(kafka(t, o.to))
			stable, end := nodes.Must(admin.ListCommittedOffsets(timeout(t), o.name))(t), nodes.Must(admin.ListEndOffsets(timeout(t), o.name))(t)
			equal(t, "last stable offset", stable[o.name][0].Offset, end[o.name][0].Offset)
		}
		commit(kafka(t, o.to, options...), "next")
		_, values := poll(t, kafka(t, o.to, kgo.ConsumeTopics(o.name), kgo.FetchIsolationLevel(kgo.ReadCommitted())), len(want))
		equal(t, "committed records", values, want)
	}
}

// send sends one record with a fixed sequence number, and returns the partition's response.
func send(t *testing.T, s *site.Site, topic string, producer int64) kmsg.ProduceResponseTopicPartition {
	t.Helper()
	record := kmsg.Record{Value: []byte("once")}
	record.Length = int32(len(record.AppendTo(nil)) - 1)
	now := time.Now().UnixMilli()
	batch := kmsg.RecordBatch{Magic: 2, FirstTimestamp: now, MaxTimestamp: now, ProducerID: producer, NumRecords: 1, Records: record.AppendTo(nil)}
	batch.Length = int32(len(batch.AppendTo(nil)) - 12)
	batch.CRC = int32(crc32.Checksum(batch.AppendTo(nil)[21:], crc32.MakeTable(crc32.Castagnoli)))
	client := kafka(t, s)
	var response kmsg.ProduceResponseTopicPartition
	site.Eventually(t, func() error {
		known := nodes.Must(kadm.NewClient(client).Metadata(timeout(t), topic))(t).Topics[topic]
		request := kmsg.NewPtrProduceRequest()
		request.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, TopicID: known.ID,
			Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch.AppendTo(nil)}}}}
		answer, err := request.RequestWith(timeout(t), client.Broker(int(known.Partitions[0].Leader)))
		if err != nil {
			return err
		}
		if response = answer.Topics[0].Partitions[0]; response.ErrorCode == kerr.NotLeaderForPartition.Code {
			return kerr.NotLeaderForPartition
		}
		return nil
	})
	return response
}

func idempotentProducer(t *testing.T, o *takeover) func(*testing.T) {
	createTopic(t, o.from, o.name, 1)
	newID := func(s *site.Site) int64 {
		id, _, err := kafka(t, s).ProducerID(timeout(t))
		check(t, err)
		return id
	}
	cluster := func(s *site.Site) string {
		return nodes.Must(kadm.NewClient(kafka(t, s)).BrokerMetadata(timeout(t)))(t).Cluster
	}
	id, clusterID := newID(o.from), cluster(o.from)
	equal(t, "offset", send(t, o.from, o.name, id).BaseOffset, 1)
	return func(t *testing.T) {
		equal(t, "offset of the retry", send(t, o.to, o.name, id).BaseOffset, 1)
		equal(t, "cluster ID", cluster(o.to), clusterID)
		if next := newID(o.to); next <= id || o.promoted && next < 1<<40 {
			t.Errorf("got the producer ID %d after %d", next, id)
		}
	}
}

func sharedTopic(t *testing.T, o *takeover) func(*testing.T) {
	o.from.RocketTopic(t, o.name, 1, 1)
	o.from.Run(t, "stream", "share", "rocketmq/"+o.name, "--with", "kafka,amqp")
	produce(t, kafka(t, o.from), o.name, "before")
	id := identity(t, o.from, o.name)
	return func(t *testing.T) {
		equal(t, "topic ID", identity(t, o.to, o.name), id)
		produce(t, kafka(t, o.to), o.name, "after")
		_, values := poll(t, kafka(t, o.to, kgo.ConsumeTopics(o.name)), 2)
		equal(t, "Kafka records", values, []string{"before", "after"})
		equal(t, "AMQP messages", readStream(t, o.to, o.name, 2), values)
		equal(t, "RocketMQ messages", pull(t, o.to, "broker-1", o.name, 2), values)
	}
}

func usersAndQuotas(t *testing.T, o *takeover) func(*testing.T) {
	admin := kadm.NewClient(createTopic(t, o.from, o.name, 0))
	o.from.Feed(t, "secret\n", "user", "create", o.name)
	o.from.Run(t, "acl", "allow", o.name, "--producer", "--topic", o.name)
	nodes.Must(admin.AlterClientQuotas(timeout(t), []kadm.AlterClientQuotaEntry{{Entity: kadm.ClientQuotaEntity{{Type: "user", Name: &o.name}},
		Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1e6}}}}))(t)
	return func(t *testing.T) {
		user := kafka(t, o.to, kgo.SASL(scram.Auth{User: o.name, Pass: "secret"}.AsSha256Mechanism()))
		produce(t, user, o.name, "allowed")
		quotas := nodes.Must(kadm.NewClient(kafka(t, o.to)).DescribeClientQuotas(timeout(t), true,
			[]kadm.DescribeClientQuotaComponent{{Type: "user", MatchName: &o.name}}))(t)
		equal(t, "quotas", len(quotas), 1)
	}
}

// readLostRecords pauses the link, and lets a consumer read records that the standby lacks. The function that it
// returns checks, after the promotion, that the consumer notices.
func readLostRecords(t *testing.T, o *takeover) (noticed func()) {
	topic := o.name + "-truncated"
	producer := createTopic(t, o.from, topic, 2)
	o.to.AwaitCopied(t)
	time.Sleep(1500 * time.Millisecond) // positions outside of streams are exported once per second
	o.to.AwaitCopied(t)
	o.to.Run(t, "link", "pause", site.Link)
	produce(t, producer, topic, "lost")
	consumer := kafka(t, o.from, o.bothSites(), kgo.ConsumeTopics(topic))
	poll(t, consumer, 3)
	return func() {
		produce(t, kafka(t, o.to), topic, "new")
		var loss *kgo.ErrDataLoss
		for ctx := timeout(t); loss == nil; check(t, ctx.Err()) {
			fetches := consumer.PollFetches(ctx)
			if fetches.EachError(func(_ string, _ int32, err error) { errors.As(err, &loss) }); loss == nil && fetches.NumRecords() > 0 {
				t.Fatal("the consumer has continued without noticing the truncation")
			}
		}
		equal(t, "truncated to", loss.ResetTo, 2)
	}
}
