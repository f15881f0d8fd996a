package delivery_test

import (
	"fmt"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/shardtest"
)

func TestByteLimitOmitsTheMessagesThatAConsumerTakesFirst(t *testing.T) {
	for _, tt := range []struct {
		batches      [][]int // the sizes of their messages
		credit, room int
	}{
		{batches: [][]int{{20}, {10}, {3}}, credit: 1, room: 27},
		{batches: [][]int{{3}, {10}, {20}}, credit: 1, room: 10},
		{batches: [][]int{{20}, {5, 5}, {3}}, credit: 2, room: 32},
		{batches: [][]int{{20}, {10}, {3}}, credit: 5, room: 40},
	} {
		f := newFixture(t, mirror, core.QueueSettings{BytesMax: 40})
		ask := core.AttachAsk{}
		ask.Messages = int32(tt.credit)
		f.attach(1, ask)
		f.expect("empty queue")
		for _, sizes := range tt.batches {
			var values []string
			for _, size := range sizes {
				values = append(values, strings.Repeat("x", size))
			}
			e := []core.Entry{{Kind: core.EntryBatch, Count: int32(len(values)), Data: shardtest.Batch(session, 0, 1, values...)}}
			if err := f.r.Propose(e...); err != nil {
				t.Fatal(err)
			}
			f.r.BatchAppended(&core.Enter{}, &e[0], int64(len(strings.Join(values, ""))))
		}
		name := fmt.Sprintf("batches %v with credit %d", tt.batches, tt.credit)
		equal(t, name+": a message fills the queue", f.r.CheckLimit(1, int64(tt.room)) == nil, true)
		equal(t, name+": a larger one is refused", f.r.CheckLimit(1, int64(tt.room)+1) != nil, true)
	}
}
