package faults

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core/record"
	"trine/internal/launch"
	"trine/tests/support/nodes"
)

func TestBacklogIsSentFromAMappingThatSurvivesTruncation(t *testing.T) {
	const topic = "backlog"
	s := nodes.NewServers(t, nodes.Hosts(0, 1), func(*launch.Node) []string { return nil })
	s.Start(t, time.Minute)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	client := kafka(t, s.Address(1, "kafka"), kgo.DefaultProduceTopic(topic), kgo.ProducerBatchMaxBytes(16<<10),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	unflushed := map[string]*string{"flush.messages": new(nodes.NeverFlush)} // its records go directly to a segment
	created := nodes.Must(kadm.NewClient(client).CreateTopic(ctx, 1, 1, unflushed, topic))(t)
	records := make([]*kgo.Record, 1600) // more than the node keeps in memory
	for i := range records {
		records[i] = &kgo.Record{Value: bytes.Repeat(fmt.Appendf(nil, "%10d", i), 1000)}
	}
	nodes.Check(t, client.ProduceSync(ctx, records...).FirstErr())
	fetch := func() ([]byte, error) {
		q := kmsg.NewPtrFetchRequest()
		partition := kmsg.NewFetchRequestTopicPartition()
		partition.PartitionMaxBytes = 1 << 20
		q.Topics = []kmsg.FetchRequestTopic{{Topic: topic, TopicID: created.ID,
			Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
		r, err := q.RequestWith(ctx, client.Broker(1))
		if err != nil {
			return nil, err
		}
		return r.Topics[0].Partitions[0].RecordBatches, nil
	}

	var want []byte
	var segment string
	nodes.Poller{Timeout: time.Minute, Interval: 50 * time.Millisecond}.Until(t, "the segment is mapped", func() bool {
		got := nodes.Must(fetch())(t)
		if want != nil && !bytes.Equal(got, want) || len(got) == 0 {
			t.Fatalf("a repeated fetch returns %d other bytes than the first one", len(got))
		}
		want = got
		maps := nodes.Must(os.ReadFile(fmt.Sprintf("/proc/%d/maps", s.Nodes[0].PID())))(t)
		for _, field := range bytes.Fields(maps) {
			if filepath.Ext(string(field)) == ".seg" {
				segment = string(field)
			}
		}
		return segment != ""
	})

	// Cut the last batch by one byte, so that the mapping can still be read.
	content := nodes.Must(os.ReadFile(segment))(t)
	nodes.Check(t, os.Truncate(segment, int64(bytes.LastIndex(content, want[len(want)-1000:])+999)))
	var got []byte
	nodes.Poller{Timeout: time.Minute, Interval: 50 * time.Millisecond}.Eventually(t, func() (err error) {
		got, err = fetch()
		return err
	})
	last := nodes.Must(record.Parse(want[min(len(got), len(want)-1):]))(t)
	if !bytes.HasPrefix(want, got) || len(got)+last.Size() != len(want) {
		t.Errorf("after the truncation, a fetch returns %d of %d bytes, want all but the last batch", len(got), len(want))
	}
}
