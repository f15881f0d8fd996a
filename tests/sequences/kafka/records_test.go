//go:build full

package kafka

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/tests/support/sequence"
)

var recordCommands = handlers{
	"produce":     (*session).produce,
	"fetch":       (*session).fetch,
	"list":        (*session).list,
	"trim":        (*session).trim,
	"compact":     (*session).compact,
	"init":        (*session).initProducer,
	"end":         (*session).endTransaction,
	"send-offset": (*session).sendOffset,
	"producers":   (*session).describeProducers,
	"transaction": (*session).describeTransaction,
}

// The special timestamps of ListOffsets.
const latest, earliest, maxTimestamp = -1, -2, -3

// timeBase is the timestamp that scripts call 0, in milliseconds.
var timeBase = time.Now().Add(-time.Hour).UnixMilli()

func generateRecords(s *sequence.Source) []string {
	partition := func() string { return s.Pick("t/0 t/0 t/0 t/0 t/1 t/1 u/0 u/0 t/2") }
	transactional := func() string { return s.Pick("x x y old") }
	create := func(name string, partitions int) string {
		return fmt.Sprint("create ", name, " partitions=", partitions, s.Option("message.timestamp.type", 30, "LogAppendTime"),
			s.Option("max.message.bytes", 50, "1000"), s.Option("compression.type", 30, "gzip uncompressed"))
	}
	produce := func() string {
		return fmt.Sprint("produce ", partition(), " count=", s.Between(1, 4), s.Option("time", 80, "1 2 3 5 8 13"),
			s.Option("key", 70, "a b c"), s.Option("codec", 30, "gzip lz4"), s.Option("large", 8, "true"))
	}
	misuse := func() string {
		return s.Option("repeat", 15, "1 1 2 5 6") + s.Option("skip", 8, "1") + s.Option("stale", 10, "true")
	}
	isolation := func() string { return " committed=" + s.Pick("true false") }
	commands := append([]string{create("t", 2), create("u", 1)}, s.Commands(s.Between(20, 60), []sequence.Choice{
		{Weight: 5, Command: produce},
		{Weight: 8, Feature: "idempotence", Command: func() string { return produce() + " by=i" + misuse() }},
		{Weight: 1, Feature: "idempotence", Command: func() string { return "init i" + s.Option("resume", 70, "true") }},
		{Weight: 10, Feature: "transactions", Command: func() string {
			return produce() + " by=" + transactional() + misuse() + s.Option("unlisted", 10, "true")
		}},
		{Weight: 6, Feature: "transactions", Command: func() string {
			return "end " + transactional() + " commit=" + s.Pick("true false") + s.Option("stale", 15, "true")
		}},
		{Weight: 2, Feature: "transactions", Command: func() string {
			return "init " + transactional() + s.Option("resume", 50, "true") + s.Option("stale", 20, "true")
		}},
		{Weight: 3, Feature: "transactions", Command: func() string {
			return fmt.Sprint("send-offset ", partition(), " by=", transactional(), " offset=", s.IntN(20), s.Option("stale", 10, "true"))
		}},
		{Weight: 1, Feature: "transactions", Command: func() string { return "transaction " + transactional() }},
		{Weight: 1, Feature: "producers", Command: func() string { return "producers " + partition() }},
		{Weight: 4, Command: func() string {
			return fmt.Sprint("fetch ", partition(), " from=", s.IntN(10), isolation(), s.Option("one-batch", 40, "true"))
		}},
		{Weight: 3, Command: func() string {
			return "list " + partition() + " time=" + s.Pick("earliest latest latest max 0 2 4 9 20") + isolation()
		}},
		{Weight: 2, Feature: "trim", Command: func() string { return "trim " + partition() + " offset=" + s.Pick("-1 0 1 2 3 5 8") }},
		{Weight: 2, Feature: "offsets", Command: func() string { return fmt.Sprint("commit ", partition(), " offset=", s.IntN(20)) }},
		{Weight: 2, Feature: "offsets", Command: func() string { return "offsets " + partition() + " stable=" + s.Pick("true false") }},
		{Weight: 1, Feature: "offsets", Command: func() string { return "offsets stable=" + s.Pick("true false") }},
		{Weight: 1, Feature: "delete-offset", Command: func() string { return "delete-offset " + partition() }},
		{Weight: 1, Feature: "delete-group", Command: func() string { return "delete-group" }},
		{Weight: 1, Feature: "topics", Command: func() string { return "delete-topic u" }},
		{Weight: 2, Feature: "topics", Command: func() string { return create("u", 1) }},
		{Weight: 1, Feature: "topics", Command: func() string { return "add-partitions t total=3" }},
	})...)
	for _, p := range []string{"t/0", "t/1", "u/0"} {
		commands = append(commands, "fetch "+p+" committed=false", "fetch "+p+" committed=true")
	}
	return append(commands, "offsets")
}

// newBatch returns the batch for a produce command. The timestamps of its records rise and fall.
func (s *session) newBatch(c sequence.Command) []byte {
	var records []core.Record
	for i := range c.Int("count", 1) {
		s.serial++
		r := core.Record{Stamp: core.Stamp(timeBase + int64(c.Int("time", 0)+i%3)), Value: fmt.Append(nil, "v", s.serial)}
		if keys := c.Options["key"]; keys != "" {
			r.Key = []byte{keys[i%len(keys)]}
		}
		if c.Bool("tombstone") {
			r.Value = nil
		} else if c.Bool("large") {
			r.Value = append(r.Value, strings.Repeat(" ", 1500)...)
		}
		records = append(records, r)
	}
	batch := record.Encode(records, nil, 0)
	if codec, ok := map[string]record.Codec{"gzip": record.Gzip, "lz4": record.LZ4}[c.Options["codec"]]; ok {
		return must(record.Recompress(batch, codec))
	}
	return batch
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// produce runs "produce TOPIC/PARTITION count=N [key=LETTERS] [time=N] [by=PRODUCER] ...". See [producer] for more options.
func (s *session) produce(c sequence.Command) {
	to, batch := s.partition(c.Args[0]), s.newBatch(c)
	if c.Has("by") {
		s.produceAs(s.producer(c.Options["by"]), to, batch, c)
	} else {
		s.sendBatch(to, batch, nil, 11)
	}
}

func (s *session) sendBatch(to route, batch []byte, transaction *string, version int16) bool {
	request := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30_000, TransactionID: transaction, Topics: []kmsg.ProduceRequestTopic{{
		Topic: to.topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: to.partition, Records: batch}}}}}
	p := call[*kmsg.ProduceResponse](s.client, to, version, request).Topics[0].Partitions[0]
	if s.succeeded(p.ErrorCode) {
		s.printf("offset=%d", p.BaseOffset)
		records, _ := decode(batch, nil)
		for i, r := range records {
			s.note("confirmed %s/%d %d %s key=%s", to.topic, to.partition, p.BaseOffset+int64(i), r.value, r.key)
		}
	}
	return p.ErrorCode == 0
}

func isolationLevel(c sequence.Command) int8 {
	if c.Bool("committed") {
		return 1
	}
	return 0
}

// consumed is a record as an application receives it.
type consumed struct {
	offset           int64
	key, value, time string
}

func (r consumed) String() string {
	return fmt.Sprintf("%d %s=%s time=%s", r.offset, r.key, r.value, r.time)
}

func showTime(timestamp int64) string {
	if timestamp > timeBase+1000 {
		return "now"
	}
	return fmt.Sprint(max(timestamp-timeBase, -1))
}

// decode returns the records that a consumer passes on, and the offset after the last batch.
func decode(batches []byte, aborted []kmsg.FetchResponseTopicPartitionAbortedTransaction) (records []consumed, next int64) {
	aborting := map[int64]bool{}
	for len(batches) > 0 {
		h, err := record.Parse(batches)
		if err != nil || h.Size() > len(batches) {
			break // Kafka truncates the last batch
		}
		batch := batches[:h.Size()]
		batches, next = batches[h.Size():], int64(h.Last())+1
		aborted = slices.DeleteFunc(aborted, func(a kmsg.FetchResponseTopicPartitionAbortedTransaction) bool {
			aborting[a.ProducerID] = aborting[a.ProducerID] || a.FirstOffset < next
			return a.FirstOffset < next
		})
		if record.MarkerOf(batch) == record.Abort {
			delete(aborting, h.Producer)
		}
		if h.Control() || h.Transactional() && aborting[h.Producer] {
			continue
		}
		must(record.Check(batch))
		must(0, record.Each(batch, 1<<20, func(offset core.Offset, r *core.Record) bool {
			value := cmp.Or(strings.TrimSpace(string(r.Value)), "null")
			records = append(records, consumed{int64(offset), string(r.Key), value, showTime(int64(r.Stamp))})
			return true
		}))
	}
	return records, next
}

// read fetches until the end of a partition, or only one batch. It also returns the last response.
func (s *session) read(to route, from int64, isolation int8, oneBatch bool) (all []consumed, p kmsg.FetchResponseTopicPartition) {
	for {
		wanted := kmsg.NewFetchRequestTopicPartition()
		wanted.Partition, wanted.FetchOffset, wanted.PartitionMaxBytes = to.partition, from, 1<<20
		if oneBatch {
			wanted.PartitionMaxBytes = 1
		}
		request := kmsg.NewPtrFetchRequest()
		request.IsolationLevel, request.Topics = isolation, []kmsg.FetchRequestTopic{{Topic: to.topic, Partitions: []kmsg.FetchRequestTopicPartition{wanted}}}
		p = call[*kmsg.FetchResponse](s.client, to, 12, request).Topics[0].Partitions[0]
		records, next := decode(p.RecordBatches, p.AbortedTransactions)
		all = append(all, slices.DeleteFunc(records, func(r consumed) bool { return r.offset < from })...)
		if oneBatch || next <= from || next >= p.HighWatermark {
			return all, p
		}
		from = next
	}
}

// fetch runs "fetch TOPIC/PARTITION [from=N] [committed=true] [one-batch=true]". By default, it reads from the start.
func (s *session) fetch(c sequence.Command) {
	to, from := s.partition(c.Args[0]), int64(c.Int("from", 0))
	if !c.Has("from") {
		from = s.listOffset(to, earliest, 0).Offset
	}
	if records, p := s.read(to, from, isolationLevel(c), c.Bool("one-batch")); s.succeeded(p.ErrorCode) {
		s.printf("start=%d stable=%d end=%d", p.LogStartOffset, p.LastStableOffset, p.HighWatermark)
		for _, r := range records {
			s.printf("%s", r)
		}
	}
}

func (s *session) listOffset(to route, timestamp int64, isolation int8) kmsg.ListOffsetsResponseTopicPartition {
	request := &kmsg.ListOffsetsRequest{ReplicaID: -1, IsolationLevel: isolation, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: to.topic,
		Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: to.partition, CurrentLeaderEpoch: -1, Timestamp: timestamp}}}}}
	return call[*kmsg.ListOffsetsResponse](s.client, to, 7, request).Topics[0].Partitions[0]
}

// list runs "list TOPIC/PARTITION time=earliest|latest|max|N [committed=true]".
func (s *session) list(c sequence.Command) {
	timestamp, special := map[string]int64{"latest": latest, "earliest": earliest, "max": maxTimestamp}[c.Options["time"]]
	if !special {
		timestamp = timeBase + int64(c.Int("time", 0))
	}
	name, _, _ := strings.Cut(c.Args[0], "/")
	if t := s.topics[name]; t != nil && t.settings["message.timestamp.type"] != "" && timestamp == maxTimestamp {
		return // timing decides whether two batches have the same time
	}
	if p := s.listOffset(s.partition(c.Args[0]), timestamp, isolationLevel(c)); s.succeeded(p.ErrorCode) {
		s.printf("offset=%d time=%s", p.Offset, showTime(p.Timestamp))
	}
}

// trim runs "trim TOPIC/PARTITION offset=N", which is DeleteRecords.
func (s *session) trim(c sequence.Command) {
	to := s.partition(c.Args[0])
	request := &kmsg.DeleteRecordsRequest{TimeoutMillis: 30_000, Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: to.topic,
		Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: to.partition, Offset: int64(c.Int("offset", 0))}}}}}
	if p := call[*kmsg.DeleteRecordsResponse](s.client, to, 2, request).Topics[0].Partitions[0]; s.succeeded(p.ErrorCode) {
		s.printf("start=%d", p.LowWatermark)
	}
}

// describeProducers runs "producers TOPIC/PARTITION".
func (s *session) describeProducers(c sequence.Command) {
	to := s.partition(c.Args[0])
	request := &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: to.topic, Partitions: []int32{to.partition}}}}
	p := call[*kmsg.DescribeProducersResponse](s.client, to, 0, request).Topics[0].Partitions[0]
	s.succeeded(p.ErrorCode)
	for _, active := range p.ActiveProducers {
		name := "former"
		for candidate, known := range s.producers {
			if known.current.id == active.ProducerID {
				name = candidate
			}
		}
		s.printf("%s epoch=%d sequence=%d transaction=%d", name, active.ProducerEpoch, active.LastSequence, active.CurrentTxnStartOffset)
	}
	slices.Sort(s.lines)
}
