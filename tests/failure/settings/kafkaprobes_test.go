package settings

import (
	"context"
	"encoding/binary"
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// Probes for the settings of topics.
var (
	compacts = slowly(func(o *object) bool { return o.happens(cleanupWindow, o.isDeleted(o.overwrite([]byte("new")))) })

	compactsSmallChanges = slowly(func(o *object) bool {
		old := kgo.KeyStringRecord("large", "old")
		check(o.produce(old))
		// The offset grows with each attempt, so this value is larger than the clean part of the log.
		check(o.produce(kgo.KeySliceRecord(old.Key, make([]byte, 5000*(old.Offset+1)))))
		o.await("the first compaction", o.isDeleted(old.Offset))
		return compacts.observe(o)
	})

	deletesTombstones = slowly(func(o *object) bool {
		offset := o.overwrite(nil)
		o.await("the first compaction", o.isDeleted(offset))
		o.write("causes the second compaction")
		return o.happens(cleanupWindow, o.isDeleted(offset+1))
	})

	compresses = quickly(func(o *object) bool { return o.roundTrip(time.Now()).Attrs.CompressionType() == uint8(kgo.CodecGzip) })

	replacesTimestamps = quickly(func(o *object) bool {
		sent := time.Now().Add(-time.Hour)
		return o.roundTrip(sent).Timestamp.After(sent)
	})

	rejectsLargeRecords = quickly(func(o *object) bool {
		return failsWith(o.produce(kgo.SliceRecord(make([]byte, 6000))), kerr.MessageTooLarge)
	})

	mayDisableTiering = quickly(func(o *object) bool {
		err := o.alterConfigs(kmsg.ConfigResourceTypeTopic, o.name, values{"remote.storage.enable": false}, true)
		return !failsWith(err, kerr.InvalidConfig)
	})
)

func rejectsTimestamp(fromNow time.Duration) probe {
	return quickly(func(o *object) bool {
		return failsWith(o.produce(&kgo.Record{Timestamp: time.Now().Add(fromNow)}), kerr.InvalidTimestamp)
	})
}

func (o *object) roundTrip(timestamp time.Time) *kgo.Record {
	record := &kgo.Record{Value: make([]byte, 1000), Timestamp: timestamp}
	check(o.produce(record))
	return o.readFrom(record.Offset)
}

// overwrite writes a record, and then another value for its key. It returns the offset of the first record.
func (o *object) overwrite(value []byte) int64 {
	old := kgo.KeyStringRecord(unique(), "old")
	check(o.produce(old))
	check(o.produce(kgo.KeySliceRecord(old.Key, value)))
	o.write("the last batch is never compacted")
	return old.Offset
}

func (o *object) isDeleted(offset int64) func() bool {
	return func() bool { return o.readFrom(offset).Offset > offset }
}

// Probes for the settings of brokers.
var (
	createsTopicsOnDemand = quickly(func(o *object) bool {
		request := kmsg.MetadataRequest{AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: new(unique())}}}
		return o.happens(2*time.Second, func() bool { return must(request.RequestWith(o.ctx, o.kafka())).Topics[0].ErrorCode == 0 })
	})

	newTopicsHaveTwoPartitions = quickly(func(o *object) bool { return len(o.createDefaultTopic().Partitions) == 2 })
	newTopicsHaveTwoReplicas   = quickly(func(o *object) bool { return len(o.createDefaultTopic().Partitions[0].Replicas) == 2 })

	listsIdleProducers = slowly(func(o *object) bool {
		check(o.newKafka().ProduceSync(o.ctx, kgo.StringRecord("idempotent")).FirstErr())
		for range 16 { // expiration takes two checks, which are a second apart
			time.Sleep(500 * time.Millisecond)
			partition := must(o.admin().DescribeProducers(o.ctx, kadm.TopicsSet{o.name: {0: {}}}))[o.name].Partitions[0]
			check(partition.Err)
			if len(partition.ActiveProducers) == 0 {
				return false
			}
		}
		return true
	})

	// verifiesTransactions produces with transaction version 1, but does not add the partition to the transaction.
	verifiesTransactions = quickly(func(o *object) bool {
		transaction := unique()
		client := o.newKafka(kgo.TransactionalID(transaction), kgo.MaxVersions(kversion.V3_5_0()))
		id, epoch, err := client.ProducerID(o.ctx)
		check(err)
		partitions := []kmsg.ProduceRequestTopicPartition{{Records: transactionalBatch(id, epoch)}}
		request := kmsg.ProduceRequest{TransactionID: &transaction, Topics: []kmsg.ProduceRequestTopic{{Topic: o.name, Partitions: partitions}}}
		response := must(request.RequestWith(o.ctx, client.Broker(int(o.partition().Leader))))
		return failsWith(kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode), kerr.InvalidTxnState)
	})
)

// catchesUpQuickly adds a replica to a partition of 9 MB.
func catchesUpQuickly(leader, follower int) probe {
	return slowly(func(o *object) bool {
		topic := o.sibling()
		createIsolatedTopic(topic)
		defer o.retry("the deletion of the topic", func(o *object) { must(o.admin().DeleteTopics(o.ctx, topic.name)) })
		check(o.cluster.Move(topic.stream(), leader))
		o.await("a single replica", func() bool { return len(topic.partition().Replicas) == 1 })
		for range 10 {
			topic.write(strings.Repeat("x", 900_000))
		}
		time.Sleep(7 * time.Second) // until the next checkpoint, records are replicated from memory without a limit
		check(o.cluster.Move(topic.stream(), leader, follower))
		return o.happens(8*time.Second, func() bool { return len(topic.partition().ISR) == 2 })
	})
}

// ledByClientNode runs a probe once that node leads the object's partition.
func ledByClientNode(p probe) probe {
	observe := p.observe
	p.observe = func(o *object) bool {
		check(o.cluster.Move(o.stream(), clientNode, adminNode, 1))
		o.await("the preferred leader", func() bool { return o.partition().Leader == clientNode })
		return observe(o)
	}
	return p
}

func (o *object) createDefaultTopic() kadm.TopicDetail {
	name := must(o.admin().CreateTopic(o.ctx, -1, -1, nil, unique())).Topic
	topic := must(o.admin().Metadata(o.ctx, name)).Topics[name]
	check(topic.Err)
	return topic
}

// transactionalBatch returns a batch with one empty record.
func transactionalBatch(producer int64, epoch int16) []byte {
	const transactional, headerBytes, checksumAt = 0x10, 49, 17
	records, now := (&kmsg.Record{Length: 6}).AppendTo(nil), time.Now().UnixMilli()
	batch := kmsg.RecordBatch{Length: int32(headerBytes + len(records)), Magic: 2, Attributes: transactional,
		FirstTimestamp: now, MaxTimestamp: now, ProducerID: producer, ProducerEpoch: epoch, NumRecords: 1, Records: records}
	encoded := batch.AppendTo(nil)
	binary.BigEndian.PutUint32(encoded[checksumAt:], crc32.Checksum(encoded[checksumAt+4:], crc32.MakeTable(crc32.Castagnoli)))
	return encoded
}

// Probes for the settings of groups.
var (
	sharesEarlierRecords = slowly(func(o *object) bool {
		topic := o.sibling()
		createKafkaTopic(topic, nil)
		topic.write("earlier")
		consumer := o.newKafka(kgo.ShareGroup(o.name), kgo.ConsumeTopics(topic.name))
		for {
			topic.write("later")
			ctx, cancel := context.WithTimeout(o.ctx, time.Second)
			records := consumer.PollFetches(ctx).Records()
			cancel()
			if len(records) > 0 {
				return records[0].Offset == 0
			}
		}
	})

	sharesAbortedRecords = quickly(func(o *object) bool {
		producer, aborted := o.newKafka(kgo.TransactionalID(o.name)), unique()
		check(producer.BeginTransaction())
		check(producer.ProduceSync(o.ctx, kgo.StringRecord(aborted)).FirstErr())
		check(producer.EndTransaction(o.ctx, kgo.TryAbort))
		return slices.ContainsFunc(o.shareToEnd(), hasValue(aborted))
	})

	locksRecordsForAMinute = quickly(func(o *object) bool { return time.Until(o.shareToEnd()[0].AcquisitionDeadline()) > 31*time.Second })
)

func hasValue(value string) func(*kgo.Record) bool {
	return func(r *kgo.Record) bool { return string(r.Value) == value }
}

// shareToEnd writes a record, and returns what a new member of the share group receives up to it.
func (o *object) shareToEnd() (records []*kgo.Record) {
	end := unique()
	o.write(end)
	consumer := o.newKafka(kgo.ShareGroup(o.name), kgo.ConsumeTopics(o.name), kgo.FetchMaxWait(500*time.Millisecond))
	defer consumer.Close()
	for !slices.ContainsFunc(records, hasValue(end)) {
		records = append(records, o.poll(consumer)...)
	}
	return records
}

func heartbeatsEvery(ms int32, send heartbeat) probe {
	return quickly(func(o *object) bool {
		m := &member{id: unique()}
		o.await("the regular interval", func() bool {
			check(send(o, m))
			return m.intervalMs > 1000 // it is shorter while the member waits for partitions
		})
		return m.intervalMs == ms
	})
}

func expelsSilentMembers(send heartbeat) probe {
	return quickly(func(o *object) bool {
		m := &member{id: unique()}
		check(send(o, m))
		time.Sleep(2500 * time.Millisecond)
		return failsWith(send(o, m), kerr.UnknownMemberID)
	})
}
