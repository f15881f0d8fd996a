package bulkapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop/convert"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/env"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/topics"
	"trine/internal/service/bulk"
	"trine/internal/util/ctxtime"
)

// Protocol implements bulk.Protocol. It is safe for concurrent use.
type Protocol struct {
	Node   *env.Node
	Topics *topics.Registry
	Server *conn.Server
}

// produceTimeout is shorter than the HTTP request's timeout, so that each partition reports its own outcome.
const produceTimeout = 20 * time.Second

// Present shows a record as Kafka's consumers receive it.
func (Protocol) Present(_ *bulk.Target, h *record.Header, r *core.Record, m *bulk.Message, a *bulk.Attributes) {
	plain := *r
	if convert.Gathered(h) {
		plain = convert.Of(r)
	}
	m.Time, m.Key, m.Body = plain.Stamp, plain.Key, plain.Value
	if a != nil {
		a.Headers = bulk.HeaderMap(plain.Headers)
	}
}

// partition is the record batches for one partition, in order.
type partition struct {
	builder record.Builder
	open    []int // the indexes of the messages in builder
	batches []batch
}

type batch struct {
	data    []byte
	indexes []int
}

func (p *partition) finish() {
	if len(p.open) > 0 {
		p.batches, p.open = append(p.batches, batch{p.builder.Finish(), p.open}), nil
	}
}

// Produce stores the messages before the first invalid one.
func (b Protocol) Produce(ctx context.Context, by bulk.Caller, target *bulk.Target, messages []bulk.Message, results *bulk.Results) {
	t := b.Topics.Get(target.Name)
	if t == nil || len(t.Partitions) == 0 {
		results.Fail(0, &core.Error{Op: "produce to", Name: target.Name, Kind: core.Unavailable,
			Detail: "this node has not yet received the topic's metadata"})
		return
	}
	partitions := buildBatches(t, messages, target.Sticky%len(t.Partitions), b.Node.Now().Wall, results)
	for len(partitions) > 0 {
		if !b.produceRound(ctx, by, t.Name, partitions, results) {
			return
		}
	}
}

// recordOverhead and headerOverhead are upper bounds for the lengths and deltas in the encoding of a record.
const recordOverhead, headerOverhead = 36, 10

func buildBatches(t *topics.Topic, messages []bulk.Message, sticky int, now core.Stamp, results *bulk.Results) map[int32]*partition {
	partitions := map[int32]*partition{}
	var attributes []byte
	var r core.Record
	headerBytes := 0
	for i := range messages {
		m := &messages[i]
		err := bulk.CheckPartition(m.Partition, len(t.Partitions))
		if err == nil && string(m.Attributes) != string(attributes) {
			attributes = m.Attributes
			r.Headers, headerBytes, err = parseHeaders(attributes)
		}
		if err == nil && m.Key == nil && t.Settings.Compact {
			err = errors.New("a message key is required because the topic is compacted")
		}
		if err != nil {
			results.Fail(i, err)
			break
		}
		number := m.Partition
		if number < 0 && m.Key != nil {
			number = convert.Partition(m.Key, len(t.Partitions))
		} else if number < 0 {
			number = sticky
		}
		p := partitions[int32(number)]
		if p == nil {
			p = &partition{}
			partitions[int32(number)] = p
		}
		if len(p.open) > 0 && p.builder.Size()+recordOverhead+len(m.Key)+len(m.Body)+headerBytes > t.Settings.RecordsMax {
			p.finish()
		}
		if len(p.open) == 0 {
			p.builder.Reset(0, -1, now)
		}
		r.Stamp, r.Key, r.Value = max(m.Time, -1), m.Key, m.Body
		p.builder.Add(&r)
		if size := p.builder.Size(); size > t.Settings.RecordsMax { // the message is alone in its batch
			results.Fail(i, fmt.Errorf("a record batch of %d bytes exceeds the topic's max.message.bytes of %d", size, t.Settings.RecordsMax))
			break
		}
		p.open = append(p.open, i)
	}
	for number, p := range partitions {
		if p.finish(); len(p.batches) == 0 {
			delete(partitions, number)
		}
	}
	return partitions
}

// parseHeaders returns the headers in a message's attributes, and an upper bound for their encoded size.
func parseHeaders(attributes []byte) (headers []core.Header, size int, err error) {
	a, err := bulk.ParseAttributes(attributes, nil)
	if err != nil {
		return nil, 0, err
	}
	headers = bulk.RecordHeaders(a.Headers)
	for _, h := range headers {
		size += headerOverhead + len(h.Key) + len(h.Value)
	}
	return headers, size, nil
}

// produceRound sends and removes the first batch of each partition. It reports whether all were acknowledged.
func (b Protocol) produceRound(ctx context.Context, by bulk.Caller, topic string, partitions map[int32]*partition,
	results *bulk.Results) bool {
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = 9, -1, int32(produceTimeout.Milliseconds())
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: topic}}
	sent, first := map[int32][]int{}, len(results.Outcomes)
	for _, number := range slices.Sorted(maps.Keys(partitions)) {
		p := partitions[number]
		next := p.batches[0]
		if p.batches = p.batches[1:]; len(p.batches) == 0 {
			delete(partitions, number)
		}
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.ProduceRequestTopicPartition{Partition: number, Records: next.data})
		sent[number], first = next.indexes, min(first, next.indexes[0])
		results.Set(next.indexes, bulk.Unknown)
	}
	answer, err := b.Server.Do(ctx, by.Principal, by.Client, req)
	if err != nil {
		results.Fail(first, err)
		return false
	}
	resp, ok := answer.(*kmsg.ProduceResponse), true
	for _, p := range resp.Topics[0].Partitions {
		outcome, err := produceOutcome(&p)
		results.Set(sent[p.Partition], outcome)
		if err != nil {
			results.Fail(sent[p.Partition][0], err)
			ok = false
		} else if sent[p.Partition][0] == 0 {
			results.Partition, results.Offset = int(p.Partition), new(core.Offset(p.BaseOffset))
		}
	}
	// Apply the user's quota.
	_ = ctxtime.Sleep(ctx, time.Duration(resp.ThrottleMillis)*time.Millisecond)
	return ok
}

func produceOutcome(p *kmsg.ProduceResponseTopicPartition) (bulk.Outcome, error) {
	cause := kerr.TypedErrorForCode(p.ErrorCode)
	if cause == nil {
		return bulk.Acknowledged, nil
	}
	var text string
	if p.ErrorMessage != nil {
		text = *p.ErrorMessage
	}
	if len(p.ErrorRecords) > 0 && p.ErrorRecords[0].ErrorMessage != nil {
		text = *p.ErrorRecords[0].ErrorMessage
	}
	err := &core.Error{Op: fmt.Sprintf("produce to partition %d", p.Partition), Kind: core.Invalid,
		Detail: cause.Message + ": " + cmp.Or(text, cause.Description)}
	switch p.ErrorCode {
	case errcode.RequestTimedOut, errcode.NotEnoughReplicasAfterAppend, errcode.UnknownServerError:
		err.Kind = core.Unknown
		return bulk.Unknown, err
	case errcode.NotLeaderForPartition, errcode.NotEnoughReplicas:
		err.Kind = core.Unavailable
	}
	return bulk.NotStored, err
}
