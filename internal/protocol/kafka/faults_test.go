package kafka

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/kafka/errcode"
)

// TestTheRecordsAtFaultAreNamed: a producer learns for which of its records a batch is refused,
// and can send the others again (KIP-467).
func TestTheRecordsAtFaultAreNamed(t *testing.T) {
	p := newPeer(t, Config{})
	id := p.make("compact", 1, map[string]string{"cleanup.policy": "compact"})
	young := p.make("young", 1, map[string]string{"message.timestamp.before.max.ms": "60000"})
	both := p.make("both", 1, map[string]string{"message.timestamp.before.max.ms": "60000",
		"cleanup.policy": "compact"})
	now := time.Now().UnixMilli()
	const minute, hour = 60_000, 3_600_000
	type rec struct {
		key string
		age int64
	}
	for _, c := range []struct {
		topic string
		id    [16]byte
		rs    []rec
		code  int16
		want  []int32
	}{
		{"compact", id, []rec{{"a", 0}, {"b", 0}, {"", 0}, {"d", 0}, {"", 0}}, errcode.InvalidRecord, []int32{2, 4}},
		{"compact", id, []rec{{"a", 0}, {"b", 24 * hour}}, 0, nil},
		{"young", young, []rec{{"", 0}, {"", 2 * minute}, {"", -2 * hour}, {"", 0}}, errcode.InvalidTimestamp, []int32{1, 2}},
		{"both", both, []rec{{"a", 2 * minute}, {"", 0}, {"c", 0}}, errcode.InvalidTimestamp, []int32{0, 1}},
	} {
		var b record.Builder
		b.Reset(0, 0, core.Stamp(now))
		for _, r := range c.rs {
			one := core.Record{Stamp: core.Stamp(now - r.age), Value: []byte("v")}
			if r.key != "" {
				one.Key = []byte(r.key)
			}
			b.Add(&one)
		}
		batch := b.Finish()
		for _, v := range []int16{7, 8, 9, 13} {
			got := ask[*kmsg.ProduceResponse](p, produceTo(c.topic, c.id, -1, map[int32][]byte{0: batch}), v)
			part := got.Topics[0].Partitions[0]
			var named []int32
			for _, e := range part.ErrorRecords {
				if named = append(named, e.RelativeOffset); e.ErrorMessage == nil || *e.ErrorMessage == "" {
					t.Errorf("%s: record %d has no reason", c.topic, e.RelativeOffset)
				}
			}
			want := c.want
			if v < 8 {
				want = nil // they have no place for it
			}
			if part.ErrorCode != c.code || fmt.Sprint(named) != fmt.Sprint(want) {
				t.Errorf("%s, version %d: code %d for %v, not %d for %v", c.topic, v, part.ErrorCode, named,
					c.code, want)
			}
		}
	}
}
