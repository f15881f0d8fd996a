//go:build full

package messages

import (
	"fmt"
	"strings"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/tests/support/nodes"
)

func kafkaClient(t *testing.T, topic string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	k, err := kgo.NewClient(append(opts, kgo.SeedBrokers(cluster.Hosts[0]+":9092"), kgo.DefaultProduceTopic(topic))...)
	check(t, err)
	t.Cleanup(k.Close)
	return k
}

func TestKafkaClientAgreesOnPartitionsHeadersAndOffsets(t *testing.T) {
	t.Parallel()
	run(t, "", "topic create interop --partitions 5")
	k := kafkaClient(t, "interop", kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	var lines strings.Builder
	partitions := map[string]int32{}
	for i := range 20 {
		r := &kgo.Record{Key: fmt.Append(nil, "key", i), Value: []byte(strings.Repeat("client", 50)),
			Headers: []kgo.RecordHeader{{Key: "from", Value: []byte("client")}}}
		check(t, k.ProduceSync(t.Context(), r).FirstErr())
		partitions[string(r.Key)] = r.Partition
		fmt.Fprintf(&lines, "%s=cli\n", r.Key)
	}
	out := run(t, "", "consume interop --group mixed --ack --format json")
	if n := strings.Count(out, `"headers":{"from":"client"},"body":"clientclient`); n != 20 {
		t.Fatalf("got %d of the client's 20 records: %s", n, out)
	}
	run(t, lines.String(), "produce interop -K = -H from=cli")

	member := kafkaClient(t, "interop", kgo.ConsumerGroup("mixed"), kgo.ConsumeTopics("interop"), kgo.DisableAutoCommit())
	for received := 0; received < 20; {
		fetches := member.PollFetches(t.Context())
		check(t, fetches.Err())
		for _, r := range fetches.Records() { // the member starts at the offsets that the command committed
			if received++; string(r.Value) != "cli" || r.Partition != partitions[string(r.Key)] || string(r.Headers[0].Value) != "cli" {
				t.Fatalf("unexpected record %s=%s in partition %d with headers %v", r.Key, r.Value, r.Partition, r.Headers)
			}
		}
	}
	refused(t, "consume interop --group mixed --ack", "the group has active members")
	check(t, member.CommitUncommittedOffsets(t.Context()))
	member.Close()
	if out := run(t, "", "consume interop --group mixed --ack"); out != "" {
		t.Errorf("the command ignored the member's offsets: %q", out)
	}
}

func TestConsumeStopsCommittingWhenAMemberJoins(t *testing.T) {
	t.Parallel()
	run(t, "", "topic create contested --partitions 1")
	run(t, "a\n", "produce contested")
	p := command(t, "consume contested --group contested --ack --follow")
	check(t, p.Start())
	admin := kadm.NewClient(kafkaClient(t, ""))
	committed := func() int64 {
		offsets, _ := admin.FetchOffsets(t.Context(), "contested")
		o, _ := offsets.Lookup("contested", 0)
		return o.At
	}
	waitUntil(t, "the offset is committed", func() bool { return committed() == 1 })
	kafkaClient(t, "", kgo.ConsumerGroup("contested"), kgo.ConsumeTopics("contested"), kgo.DisableAutoCommit())
	waitUntil(t, "the member has joined", func() bool {
		groups, _ := admin.DescribeGroups(t.Context(), "contested")
		return groups["contested"].State == "Stable"
	})
	run(t, "b\n", "produce contested")
	if err := p.Wait(); err == nil || committed() != 1 {
		t.Errorf("got %v and offset %d, want an error and offset 1", err, committed())
	}
	contains(t, p.log.String(), "the group has active members")
}

func TestConsumeHonorsTransactions(t *testing.T) {
	t.Parallel()
	run(t, "", "topic create ledger --partitions 1")
	k := kafkaClient(t, "ledger", kgo.TransactionalID("ledger"))
	begin := func(body string) {
		check(t, k.BeginTransaction())
		check(t, k.ProduceSync(t.Context(), kgo.StringRecord(body)).FirstErr())
	}
	begin("aborted")
	check(t, k.EndTransaction(t.Context(), kgo.TryAbort))
	begin("committed")
	check(t, k.EndTransaction(t.Context(), kgo.TryCommit))
	begin("open")
	run(t, "plain\n", "produce ledger")
	p := command(t, "consume ledger")
	check(t, p.Run())
	if p.out.String() != "committed\n" {
		t.Errorf("read_committed printed %q", &p.out)
	}
	contains(t, p.log.String(), "partition 0 has an open transaction; offsets 4 to 5")
	if out := run(t, "", "consume ledger --isolation read_uncommitted"); out != "aborted\ncommitted\nopen\nplain\n" {
		t.Errorf("read_uncommitted printed %q", out)
	}
	check(t, k.EndTransaction(t.Context(), kgo.TryCommit))
	if out := run(t, "", "consume ledger --follow --count 3"); out != "committed\nopen\nplain\n" {
		t.Errorf("after the commit, got %q", out)
	}
}

func TestAMQPClientExchangesTypedHeadersAndProperties(t *testing.T) {
	t.Parallel()
	run(t, "", "queue create typed")
	conn, err := amqp.Dial("amqp://guest:guest@" + cluster.Hosts[1] + ":5672/")
	check(t, err)
	defer conn.Close()
	ch, err := conn.Channel()
	check(t, err)
	run(t, "from-cli\n", "produce typed -H tries=2 --property content_type=text/plain --property priority=4")
	d, ok, err := ch.Get("typed", true)
	if err != nil || !ok || string(d.Body) != "from-cli" || d.Headers["tries"] != int64(2) || d.ContentType != "text/plain" ||
		d.Priority != 4 || d.DeliveryMode != amqp.Persistent {
		t.Errorf("got %+v, %v", d, err)
	}
	check(t, ch.Publish("", "typed", false, false, amqp.Publishing{Body: []byte{0xff}, MessageId: "m1",
		Headers: amqp.Table{"n": int32(7), "raw": []byte{0xfe}}}))
	const want = `"headers":{"n":7,"raw":{"base64":"/g=="}},"header_types":{"n":"signedint","raw":"binary"},` +
		`"properties":{"message_id":"m1"},"body_base64":"/w=="}`
	contains(t, run(t, "", "consume typed --peek --follow --count 1 --format json"), want)
	line := run(t, "", "consume typed --ack --format json")
	contains(t, line, want)
	run(t, line, "produce typed --format json")
	d, ok, err = ch.Get("typed", true)
	if raw, _ := d.Headers["raw"].([]byte); err != nil || !ok || d.Headers["n"] != int32(7) || string(raw) != "\xfe" {
		t.Errorf("the copy has the headers %#v (%v)", d.Headers, err)
	}
}

func TestRocketMQClientExchangesTagsKeysAndOffsets(t *testing.T) {
	t.Parallel()
	cluster.RocketTopic(t, "tagged", 2, 1, 2)
	m := primitive.NewMessage("tagged", []byte(strings.Repeat("compressed", 1000))).WithTag("old").WithKeys([]string{"k1"})
	m.WithProperty("from", "client")
	nodes.RocketSend(t, cluster.RocketProducer(t, "tagged"), m)
	contains(t, run(t, "", "consume tagged --group tagged --ack --format json"),
		`"key":"k1"`, `"headers":{"from":"client"}`, `"tag":"old"`, `"body":"`+strings.Repeat("compressed", 1000)+`"`)

	run(t, "k2 one\nk3 two\n", `produce tagged -K \x20 --tag new -H from=cli`)
	var inbox nodes.Inbox
	cluster.RocketConsumer(t, "tagged", "tagged", consumer.MessageSelector{}, &inbox, nil)
	inbox.Await(t, "one", "two") // and not the message before the committed offsets
	got := inbox.Messages()
	if len(got) != 2 || got[0].GetTags() != "new" || got[0].GetProperty("from") != "cli" || got[0].GetKeys() == "" || got[0].MsgId == got[1].MsgId {
		t.Errorf("got %v", got)
	}
	refused(t, "consume tagged --group tagged --ack --http "+cluster.Hosts[2], "the group has active members")
}
