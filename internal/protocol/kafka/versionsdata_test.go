package kafka

import (
	"encoding/binary"
	"hash/crc32"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/kafka/errcode"
)

// produceIn sends a batch to partition 0 of a topic.
func (p *peer) produceIn(v int16, topic string, batch []byte) kmsg.ProduceResponseTopicPartition {
	q := produceTo(topic, p.idOf(topic), -1, map[int32][]byte{0: batch})
	q.TransactionID = new("txn")
	return ask[*kmsg.ProduceResponse](p, q, v).Topics[0].Partitions[0]
}

// fetchIn reads partition 0 of a topic without waiting. change may edit the request.
func (p *peer) fetchIn(v int16, topic string, change func(*kmsg.FetchRequest)) kmsg.FetchResponseTopicPartition {
	q := fetchFrom(topic, p.idOf(topic), 0, 0)
	if q.MaxWaitMillis = 0; change != nil {
		change(q)
	}
	return ask[*kmsg.FetchResponse](p, q, v).Topics[0].Partitions[0]
}

// failData makes appends and reads fail, and adds the node 2.
func (p *peer) failData(err core.Error) {
	p.b.SetNodes([]core.NodeInfo{{Peer: p.b.Self(), Alive: true, Self: true, Addresses: map[string]string{Name: "node:9092"}},
		{Peer: core.Peer{Node: 2}, Alive: true, Addresses: map[string]string{Name: "other:9092"}}})
	p.b.Fail(func(verb, _ string) error {
		if verb == "append" || verb == "read" {
			return &err
		}
		return nil
	})
}

func TestProduceFollowsTheRulesOfEveryVersion(t *testing.T) {
	checkVersionRules(t, []versionRule{
		{kmsg.Produce, "missing topic", since{0: errcode.UnknownTopicOrPartition, 13: errcode.UnknownTopicID}, func(p *peer, v int16) any {
			q := produceTo("missing", [16]byte{1}, -1, map[int32][]byte{0: good()})
			return ask[*kmsg.ProduceResponse](p, q, v).Topics[0].Partitions[0].ErrorCode
		}},
		{kmsg.Produce, "old message format", since{0: errcode.None, 3: errcode.InvalidRecord}, func(p *peer, v int16) any {
			b := (&kmsg.MessageV0{Value: make([]byte, 100)}).AppendTo(nil)
			binary.BigEndian.PutUint32(b[8:], uint32(len(b)-12))
			binary.BigEndian.PutUint32(b[12:], crc32.ChecksumIEEE(b[16:]))
			return p.produceIn(v, "t", b).ErrorCode
		}},
		{kmsg.Produce, "zstd", since{3: errcode.UnsupportedCompressionType, 7: errcode.None}, func(p *peer, v int16) any {
			p.make("zstd", 1, map[string]string{"compression.type": "zstd"})
			p.produceIn(9, "zstd", good())
			return p.produceIn(v, "t", p.fetchIn(12, "zstd", nil).RecordBatches).ErrorCode
		}},
		{kmsg.Produce, "offset, append time and log start", since{0: "[3 false -1]", 2: "[3 true -1]", 5: "[3 true 0]"},
			func(p *peer, v int16) any {
				p.make("timed", 1, map[string]string{"message.timestamp.type": "LogAppendTime"})
				p.produceIn(9, "timed", good())
				a := p.produceIn(v, "timed", good())
				return results{a.BaseOffset, a.LogAppendTime > 0, a.LogStartOffset}
			}},
		{kmsg.Produce, "invalid records are listed", since{3: "[0 false]", 8: "[1 true]"}, func(p *peer, v int16) any {
			p.make("compacted", 1, map[string]string{"cleanup.policy": "compact"})
			var b record.Builder
			b.Reset(0, 0, p.b.Now().Wall)
			b.Add(&core.Record{Stamp: -1, Value: []byte("no key")})
			a := p.produceIn(v, "compacted", b.Finish())
			return results{len(a.ErrorRecords), a.ErrorMessage != nil}
		}},
		{kmsg.Produce, "full disk", since{0: errcode.NotLeaderForPartition, 4: errcode.KafkaStorageError}, func(p *peer, v int16) any {
			p.failData(core.Error{Kind: core.Full})
			return p.produceIn(v, "t", good()).ErrorCode
		}},
		{kmsg.Produce, "too many producers", since{0: results{errcode.NotEnoughReplicas, false}, 8: results{errcode.NotEnoughReplicas, true}}, func(p *peer, v int16) any {
			p.failData(core.Error{Kind: core.Full, Detail: core.ProducersFull})
			a := p.produceIn(v, "t", good())
			return results{a.ErrorCode, a.ErrorMessage != nil}
		}},
		{kmsg.Produce, "new leader and its address", since{0: "[-1 0]", 10: "[2 1]"}, func(p *peer, v int16) any {
			p.failData(core.Error{Kind: core.NotLeader, Leader: 2, Epoch: 9})
			a := ask[*kmsg.ProduceResponse](p, produceTo("t", p.idOf("t"), -1, map[int32][]byte{0: good()}), v)
			return results{a.Topics[0].Partitions[0].CurrentLeader.LeaderID, len(a.Brokers)}
		}},
	})
}

func TestFetchFollowsTheRulesOfEveryVersion(t *testing.T) {
	// withRecords fetches from a partition with one batch of three records.
	withRecords := func(p *peer, v int16, change func(*kmsg.FetchRequest)) kmsg.FetchResponseTopicPartition {
		p.produceIn(9, "t", good())
		return p.fetchIn(v, "t", change)
	}
	// inSession starts a session for partition 0 in one version, and sends q as its next request in another.
	inSession := func(p *peer, first, v int16, q *kmsg.FetchRequest) *kmsg.FetchResponse {
		open := fetchFrom("t", p.idOf("t"), 0, 0)
		open.MaxWaitMillis, open.SessionEpoch = 0, 0
		q.SessionID, q.SessionEpoch, q.MaxBytes = ask[*kmsg.FetchResponse](p, open, first).SessionID, 1, 1<<20
		p.produceIn(9, "t", good())
		return ask[*kmsg.FetchResponse](p, q, v)
	}
	checkVersionRules(t, []versionRule{
		{kmsg.Fetch, "missing topic", since{0: errcode.UnknownTopicOrPartition, 13: errcode.UnknownTopicID}, func(p *peer, v int16) any {
			return ask[*kmsg.FetchResponse](p, fetchFrom("missing", [16]byte{1}, 0, 0), v).Topics[0].Partitions[0].ErrorCode
		}},
		{kmsg.Fetch, "message format", since{0: 0, 2: 1, 4: 2}, func(p *peer, v int16) any {
			return withRecords(p, v, nil).RecordBatches[16]
		}},
		{kmsg.Fetch, "end, stable offset and log start", since{0: "[3 -1 -1]", 4: "[3 3 -1]", 5: "[3 3 0]"}, func(p *peer, v int16) any {
			a := withRecords(p, v, nil)
			return results{a.HighWatermark, a.LastStableOffset, a.LogStartOffset}
		}},
		{kmsg.Fetch, "second partition exceeds the size limit", since{0: true, 3: false}, func(p *peer, v int16) any {
			ask[*kmsg.ProduceResponse](p, produceTo("t", p.idOf("t"), -1, map[int32][]byte{0: good(), 1: good()}), 9)
			q := fetchFrom("t", p.idOf("t"), 0, 0, 1)
			q.MaxBytes = 1
			return len(ask[*kmsg.FetchResponse](p, q, v).Topics[0].Partitions[1].RecordBatches) > 0
		}},
		{kmsg.Fetch, "read_committed sees an open transaction", since{0: true, 4: false}, func(p *peer, v int16) any {
			p.produceIn(12, "t", transactionalBatch(p.initProducer()))
			return len(p.fetchIn(v, "t", func(q *kmsg.FetchRequest) { q.IsolationLevel = 1 }).RecordBatches) > 0
		}},
		{kmsg.Fetch, "storage error", since{0: errcode.NotLeaderForPartition, 6: errcode.KafkaStorageError}, func(p *peer, v int16) any {
			p.failData(core.Error{Kind: core.Full})
			return p.fetchIn(v, "t", nil).ErrorCode
		}},
		{kmsg.Fetch, "topics from the session", since{0: 0, 7: 1}, func(p *peer, v int16) any {
			return len(inSession(p, v, v, kmsg.NewPtrFetchRequest()).Topics)
		}},
		{kmsg.Fetch, "forgotten topic", since{7: results{errcode.None, 0}}, func(p *peer, v int16) any {
			q := kmsg.NewPtrFetchRequest()
			q.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{Topic: "t", TopicID: p.idOf("t"), Partitions: []int32{0}}}
			a := inSession(p, v, v, q)
			return results{a.ErrorCode, len(a.Topics)}
		}},
		{kmsg.Fetch, "session with topic names", since{7: errcode.None, 13: errcode.FetchSessionTopicIDError}, func(p *peer, v int16) any {
			return inSession(p, 12, v, kmsg.NewPtrFetchRequest()).ErrorCode
		}},
		{kmsg.Fetch, "old leader epoch", since{0: errcode.None, 9: errcode.FencedLeaderEpoch}, func(p *peer, v int16) any {
			p.nextEpoch("kafka/t/0")
			return withRecords(p, v, func(q *kmsg.FetchRequest) { q.Topics[0].Partitions[0].CurrentLeaderEpoch = 1 }).ErrorCode
		}},
		{kmsg.Fetch, "replica in the client's rack", since{0: -1, 11: 2}, func(p *peer, v int16) any {
			p.b.SetNodes([]core.NodeInfo{{Peer: p.b.Self(), Alive: true, Self: true, Rack: "a"}, {Peer: core.Peer{Node: 2}, Alive: true, Rack: "b"}})
			stream := &p.f.topics.Get("t").Partition(0).Stream
			s := *stream.Load()
			s.Members = []core.Member{{Node: s.Leader, InSync: true}, {Node: 2, InSync: true}}
			stream.Store(&s)
			return withRecords(p, v, func(q *kmsg.FetchRequest) { q.Rack = "b" }).PreferredReadReplica
		}},
		{kmsg.Fetch, "diverging log", since{0: results{errcode.None, -1}, 12: results{errcode.None, 3}}, func(p *peer, v int16) any {
			p.produceIn(9, "t", good())
			p.nextEpoch("kafka/t/0")
			a := withRecords(p, v, func(q *kmsg.FetchRequest) {
				q.Topics[0].Partitions[0].FetchOffset, q.Topics[0].Partitions[0].LastFetchedEpoch = 5, 1
			})
			return results{a.ErrorCode, a.DivergingEpoch.EndOffset}
		}},
		{kmsg.Fetch, "new leader and its address", since{0: "[-1 0]", 12: "[2 0]", 16: "[2 1]"}, func(p *peer, v int16) any {
			p.failData(core.Error{Kind: core.NotLeader, Leader: 2, Epoch: 9})
			a := ask[*kmsg.FetchResponse](p, fetchFrom("t", p.idOf("t"), 0, 0), v)
			return results{a.Topics[0].Partitions[0].CurrentLeader.LeaderID, len(a.Brokers)}
		}},
	})
}

func TestListOffsetsFollowsTheRulesOfEveryVersion(t *testing.T) {
	list := func(p *peer, v int16, time int64, epoch int32) kmsg.ListOffsetsResponseTopicPartition {
		q := &kmsg.ListOffsetsRequest{ReplicaID: -1, IsolationLevel: 1, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: "t",
			Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: time, CurrentLeaderEpoch: epoch, MaxNumOffsets: 1}}}}}
		return ask[*kmsg.ListOffsetsResponse](p, q, v).Topics[0].Partitions[0]
	}
	rules := []versionRule{
		{kmsg.ListOffsets, "stable end", since{0: "[[4] -1]", 1: "[[] 4]", 2: "[[] 3]"}, func(p *peer, v int16) any {
			p.produceIn(9, "t", good())
			p.produceIn(12, "t", transactionalBatch(p.initProducer()))
			a := list(p, v, -1, -1)
			return results{a.OldStyleOffsets, a.Offset}
		}},
		{kmsg.ListOffsets, "old leader epoch", since{0: errcode.None, 4: errcode.FencedLeaderEpoch}, func(p *peer, v int16) any {
			p.nextEpoch("kafka/t/0")
			return list(p, v, -1, 1).ErrorCode
		}},
	}
	const accepted, refused = errcode.None, errcode.UnsupportedVersion
	for _, c := range []struct {
		name string
		time int64
		want since
	}{
		{"earliest", -2, since{0: accepted}},
		{"largest timestamp", -3, since{1: refused, 7: accepted}},
		{"earliest local", -4, since{1: refused, 8: accepted}},
		{"latest tiered", -5, since{1: refused, 9: accepted}},
		{"earliest pending upload", -6, since{1: refused, 11: accepted}},
		{"unknown time", -100, since{1: refused}},
	} {
		rules = append(rules, versionRule{kmsg.ListOffsets, c.name, c.want, func(p *peer, v int16) any { return list(p, v, c.time, -1).ErrorCode }})
	}
	checkVersionRules(t, rules)
}
