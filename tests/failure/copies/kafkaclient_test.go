//go:build full

package copies

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/tests/migration/standby/site"
	"trine/tests/support/matrix"
	"trine/tests/support/nodes"
)

// kafka returns a client that follows the state to another cluster. It produces to the row's topic.
func (c *cell) kafka(options ...kgo.Opt) *kgo.Client {
	c.Helper()
	client := nodes.Must(kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(strings.Split(c.run.cluster().Addresses("9092", 0), ",")...), kgo.Dialer(c.run.dial),
		kgo.DefaultProduceTopic(c.name), kgo.DisableClientMetrics(), kgo.MetadataMinAge(250 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 250 * time.Millisecond }), kgo.RequestRetries(1000),
		kgo.RetryTimeout(site.Timeout),
	}, options...)...))(c)
	c.Cleanup(client.Close)
	return client
}

func (c *cell) admin() *kadm.Client { return kadm.NewClient(c.kafka()) }

// createTopic creates the row's topic with one partition. Settings have the form NAME=VALUE.
func (c *cell) createTopic(settings ...string) {
	c.Helper()
	configs := map[string]*string{}
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		configs[name] = &value
	}
	nodes.Must(c.admin().CreateTopic(c.Timeout(), 1, 3, configs, c.name))(c)
}

// tryProduce sends each value in its own batch.
func (c *cell) tryProduce(client *kgo.Client, values ...string) error {
	for _, value := range values {
		// ProduceSync could wait forever, because an idempotent producer does not give up a batch that it has sent.
		result, ctx := make(chan error, 1), c.Timeout()
		client.Produce(ctx, kgo.StringRecord(value), func(_ *kgo.Record, err error) { result <- err })
		select {
		case err := <-result:
			if err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (c *cell) produce(values ...string) {
	c.Helper()
	check(c, c.tryProduce(c.kafka(), values...))
}

// end is the last record or message of a row. Whatever precedes it is complete, so a duplicate cannot go unnoticed.
const end = "end"

// pollToEnd returns the records before the end.
func (c *cell) pollToEnd(client *kgo.Client) (records []*kgo.Record) {
	c.Helper()
	for ctx := c.Timeout(); ; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			c.Fatalf("after the records %q: %v", values(records), err)
		}
		for record := range fetches.RecordsAll() {
			if string(record.Value) == end {
				return records
			}
			records = append(records, record)
		}
	}
}

// read returns the records before the end, as a new consumer gets them.
func (c *cell) read(options ...kgo.Opt) []*kgo.Record {
	c.Helper()
	client := c.kafka(append(options, kgo.ConsumeTopics(c.name))...)
	defer client.Close()
	return c.pollToEnd(client)
}

func values(records []*kgo.Record) []string {
	return matrix.Describe(records, func(r *kgo.Record) string { return string(r.Value) })
}

func offsetsAndValues(records []*kgo.Record) []string {
	return matrix.Describe(records, func(r *kgo.Record) string { return fmt.Sprintf("%d %s", r.Offset, r.Value) })
}

// listed returns the partition's offset from the result of a ListOffsets request.
func (c *cell) listed(offsets kadm.ListedOffsets, err error) kadm.ListedOffset {
	c.Helper()
	check(c, err)
	check(c, offsets.Error())
	return offsets[c.name][0]
}

// newProducerID returns a producer ID from one node.
func (c *cell) newProducerID(host string) (id int64) {
	c.Helper()
	client := nodes.Must(kgo.NewClient(kgo.SeedBrokers(host + ":9092")))(c)
	defer client.Close()
	site.Eventually(c.T, func() error {
		response, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(c.Timeout(), client.SeedBrokers()[0])
		if err != nil {
			return err
		}
		id = response.ProducerID
		return kerr.ErrorForCode(response.ErrorCode)
	})
	return id
}

// sendBatch sends one record as an idempotent producer does, and returns its offset. Unlike a client library, it lets
// the caller repeat a sequence number.
func (c *cell) sendBatch(producer int64, sequence int32, value string) (offset int64, refusal error) {
	c.Helper()
	record := kmsg.Record{Value: []byte(value)}
	record.Length = int32(len(record.AppendTo(nil)) - 1) // without the length itself
	now := time.Now().UnixMilli()
	batch := (&kmsg.RecordBatch{Magic: 2, FirstTimestamp: now, MaxTimestamp: now, ProducerID: producer, FirstSequence: sequence,
		NumRecords: 1, Records: record.AppendTo(nil)}).AppendTo(nil)
	const lengthAt, checksumAt = 8, 17 // each covers what follows it
	binary.BigEndian.PutUint32(batch[lengthAt:], uint32(len(batch[lengthAt+4:])))
	binary.BigEndian.PutUint32(batch[checksumAt:], crc32.Checksum(batch[checksumAt+4:], crc32.MakeTable(crc32.Castagnoli)))

	client := c.kafka()
	defer client.Close()
	site.Eventually(c.T, func() error {
		topic := nodes.Must(kadm.NewClient(client).Metadata(c.Timeout(), c.name))(c).Topics[c.name]
		if topic.Err != nil {
			return topic.Err
		}
		request := kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{{Topic: c.name,
			TopicID: topic.ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}}
		response, err := request.RequestWith(c.Timeout(), client.Broker(int(topic.Partitions[0].Leader)))
		if err != nil {
			return err
		}
		partition := response.Topics[0].Partitions[0]
		if offset, refusal = partition.BaseOffset, kerr.ErrorForCode(partition.ErrorCode); kerr.IsRetriable(refusal) {
			return refusal
		}
		return nil
	})
	return offset, refusal
}
