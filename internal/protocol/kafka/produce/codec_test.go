package produce

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/conn"
)

// FuzzProduceAgrees reads Produce requests with both codecs.
func FuzzProduceAgrees(f *testing.F) {
	for v := int16(0); v <= 13; v++ {
		q := &kmsg.ProduceRequest{Acks: -1, Topics: []kmsg.ProduceRequestTopic{{Topic: "t", TopicID: [16]byte{1},
			Partitions: []kmsg.ProduceRequestTopicPartition{{Records: []byte("a batch")}, {Partition: 1}}}}}
		q.SetVersion(v)
		f.Add(uint8(v), q.AppendTo(nil))
	}
	f.Fuzz(func(t *testing.T, version uint8, b []byte) {
		v := int16(version % 14)
		q := kmsg.NewPtrProduceRequest()
		q.SetVersion(v)
		if bytes.Contains(b, []byte{0xff, 0xff, 0xff}) {
			return // the other codec counts tags that are not there
		}
		theirs := q.ReadFrom(b)
		p := &request{Request: &conn.Request{Version: v, Flexible: v >= 9}}
		ours := p.decode(b)
		if (ours == nil) != (theirs == nil) {
			t.Fatalf("version %d: ours %v, theirs %v", v, ours, theirs)
		}
		if ours != nil {
			return
		}
		if len(p.topics) != len(q.Topics) || p.acks != q.Acks || p.timeoutMs != q.TimeoutMillis {
			t.Fatal(p, q)
		}
		for i, topic := range p.topics {
			if topic.name != q.Topics[i].Topic || topic.id != q.Topics[i].TopicID ||
				topic.to-topic.from != len(q.Topics[i].Partitions) {
				t.Fatal(topic, q.Topics[i])
			}
			for j, part := range p.batches[topic.from:topic.to] {
				if !bytes.Equal(part.data, q.Topics[i].Partitions[j].Records) ||
					part.index != q.Topics[i].Partitions[j].Partition {
					t.Fatal(part)
				}
			}
		}
	})
}
