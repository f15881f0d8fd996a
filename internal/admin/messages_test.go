package admin

import (
	"context"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/bulk"
)

// plainProducer stores one message without a protocol's conversion.
type plainProducer struct {
	bulk.Protocol
	log front.Log
}

func (p plainProducer) Produce(ctx context.Context, _ bulk.Caller, t *bulk.Target, messages []bulk.Message, results *bulk.Results) {
	m := messages[0]
	err := bulk.CheckPartition(m.Partition, t.Partitions)
	if err == nil {
		err = front.AwaitDone(ctx, func(done func(error)) {
			p.log.Append([]core.Append{{Stream: t.Streams[max(m.Partition, 0)].ID, Records: []core.Record{{Value: m.Body}}, To: appended(done)}})
		})
	}
	if err != nil {
		results.Fail(0, err)
	}
}

type appended func(error)

func (done appended) Appended(_ uint64, _ core.Appended, err error) { done(err) }
