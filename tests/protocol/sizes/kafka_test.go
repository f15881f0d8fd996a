//go:build full

package sizes

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/tests/migration/standby/site"
)

// recordOverhead is what a record with a large value and no key takes beyond that value.
const recordOverhead = 13

var kafkaClient = client{
	protocol: "kafka", bodyMax: core.BatchBytesMax - record.HeaderSize - recordOverhead, refusal: "MESSAGE_TOO_LARGE",
	send: func(ctx context.Context, host string, body []byte) error {
		// The client's own limits are higher, so that the refusal is the node's.
		c, err := kgo.NewClient(kgo.SeedBrokers(host+":9092"), kgo.ProducerBatchCompression(kgo.NoCompression()),
			kgo.ProducerBatchMaxBytes(2*core.RequestBytesMax), kgo.BrokerMaxWriteBytes(4*core.RequestBytesMax),
			kgo.ProduceRequestTimeout(site.Timeout))
		if err != nil {
			return err
		}
		defer c.Close()
		return c.ProduceSync(ctx, &kgo.Record{Topic: name, Value: body}).FirstErr()
	},
	peek: func(ctx context.Context, host string) ([]byte, error) {
		c, err := kgo.NewClient(kgo.SeedBrokers(host+":9092"), kgo.ConsumeTopics(name))
		if err != nil {
			return nil, err
		}
		defer c.Close()
		fetches := c.PollRecords(ctx, 1)
		if err := fetches.Err(); err != nil {
			return nil, err
		}
		return fetches.Records()[0].Value, nil
	},
}
