package node

import (
	"fmt"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/core/shard"
)

func TestWatcherReceivesManyStreamsInSlices(t *testing.T) {
	m := mustStart(t, setup{id: 1})
	var all []*core.Stream
	for i := range core.StreamID(3 * replayAtOnce) {
		all = append(all, &core.Stream{ID: i + 10, Definition: core.Definition{Name: fmt.Sprintf("q/%05d", i)}})
	}
	m.awaitLoop(func() { m.view.publish(&shard.View{Streams: all}) })
	exists, last, beforeRemoval := map[*core.Stream]bool{}, all[len(all)-1], 0
	m.Streams().Watch("q/", func(s *core.Stream, gone bool) {
		if gone {
			beforeRemoval = len(exists)
		}
		exists[s] = !gone
		if s == all[0] {
			time.Sleep(time.Duration(2 * replayTime))
			m.onLoop(func() { m.view.publish(&shard.View{Gone: []*core.Stream{last}}) })
		}
	})
	if len(exists) != len(all) || exists[last] || beforeRemoval != replayBatch {
		t.Errorf("received %d streams, %d of them in one turn, want %d and %d; the removed one exists: %v",
			len(exists), beforeRemoval, len(all), replayBatch, exists[last])
	}
}
