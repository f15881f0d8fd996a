//go:build full

package console

import (
	"fmt"
	"strings"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/primitive"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/tests/support/nodes"
)

// TestMessageSearch logs how long the browser takes to find one message among a million. Run it with -v.
func TestMessageSearch(t *testing.T) {
	c := sharedCluster(t)
	mustRequest(t, c, "POST", "trine/v1/topics", `{"name":"haystack","partitions":6,"copies":1}`)
	mustRequest(t, c, "POST", "trine/v1/topics", `{"name":"tailed","partitions":1}`)
	produceMillion(t, c)
	produceTransactions(t, c)

	mustRequest(t, c, "PUT", "queues/%2F/searched", `{"durable":true,"arguments":{"x-queue-type":"quorum"}}`)
	ch := channel(t, c)
	if err := ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	for i := range 3 {
		m := amqp.Publishing{Body: fmt.Append(nil, "letter ", i), CorrelationId: fmt.Sprint("c", i), Headers: amqp.Table{"attempt": int32(i)}}
		if confirm, err := ch.PublishWithDeferredConfirm("", "searched", false, false, m); err != nil || !confirm.Wait() {
			t.Fatalf("message %d was not confirmed: %v", i, err)
		}
	}

	c.RocketTopic(t, "tagged", 2, 1, 2)
	nodes.RocketSend(t, c.RocketProducer(t, "tagger"),
		primitive.NewMessage("tagged", []byte("first payment")).WithTag("paid").WithKeys([]string{"k1", "k2"}))
	nodes.RocketSend(t, c.RocketProducer(t, "compressor"), // the client compresses a body of this size
		primitive.NewMessage("tagged", []byte("refund "+strings.Repeat("padding ", 1000)+"reason")).WithTag("refunded"))

	runStories(t, c, "messages.mjs")
}

// mustRequest calls the HTTP API as an administrator.
func mustRequest(t *testing.T, c *nodes.Cluster, method, path, body string) {
	t.Helper()
	if err := c.API(method, "guest:guest", path, body, nil); err != nil {
		t.Fatal(err)
	}
}

func searchProducer(t *testing.T, c *nodes.Cluster, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(c.Hosts[0]+":9092"))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// produceMillion writes compressed batches to partitions on all three nodes. Message n is in partition n%6.
func produceMillion(t *testing.T, c *nodes.Cluster) {
	t.Helper()
	client := searchProducer(t, c, kgo.DefaultProduceTopic("haystack"), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	note, records := strings.Repeat("Leave at the door. ", 9), make([]*kgo.Record, 10_000)
	for first := 0; first < 1_000_000; first += len(records) {
		for i := range records {
			n := first + i
			records[i] = &kgo.Record{Partition: int32(n % 6), Key: fmt.Append(nil, "customer-", n),
				Value: fmt.Appendf(nil, `{"order":"A-%07d","note":"%s"}`, n, note)}
		}
		if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

// produceTransactions writes one aborted and one committed message.
func produceTransactions(t *testing.T, c *nodes.Cluster) {
	t.Helper()
	client := searchProducer(t, c, kgo.DefaultProduceTopic("tailed"), kgo.TransactionalID("searcher"))
	for _, commit := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		err := client.BeginTransaction()
		if err == nil {
			err = client.ProduceSync(t.Context(), kgo.StringRecord(fmt.Sprint("committed: ", commit))).FirstErr()
		}
		if err == nil {
			err = client.EndTransaction(t.Context(), commit)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
