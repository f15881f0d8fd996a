package node

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/journal/vfs"
)

func TestFanoutToAStalledDiskMakesFewCopies(t *testing.T) {
	const streams = 32
	fs, n, _ := alone(t, core.FlushEach)
	results, defined := make(appended, streams), make(chan *core.Stream, 1)
	records := []core.Record{{Stamp: -1, Value: make([]byte, mebibyte)}}
	var request []core.Append
	for i := range streams {
		n.Streams().Define(core.Definition{Name: fmt.Sprint("t/copy", i), Policy: core.Single(core.FlushEach)},
			func(s *core.Stream, _ error) { defined <- s })
		request = append(request, core.Append{Stream: (<-defined).ID, Records: records, To: results})
	}
	hang := newStall(t)
	fs.Inject(vfs.Fault{Delay: hang.wait})
	n.Log().Append(request)
	eventually(t, "the fanout has stalled", func() bool { return n.memory.queued.Load() >= mebibyte && !n.fanouts.Advancing() })
	if held, _ := n.Memory(); held > 10*mebibyte {
		t.Errorf("the node holds %d bytes", held)
	}
	hang.resume()
	for range streams {
		err := <-results
		if err != nil {
			t.Error(err)
		}
	}
}

func TestFullQueueDropsOnlyLargeRaftAppends(t *testing.T) {
	const raft, mirrored = 10, 11
	n := &Node{view: newView()}
	n.view.publish(&shard.View{Streams: []*core.Stream{
		{ID: raft, Definition: core.Definition{Name: "raft", Policy: core.Majority(3)}},
		{ID: mirrored, Definition: core.Definition{Name: "mirrored", Policy: core.Mirror(3, core.FlushEach)}}}})
	large := []core.Entry{{Data: make([]byte, droppableBytesMin)}}
	for name, tt := range map[string]struct {
		message core.Replicate
		want    bool
	}{
		"large":        {core.Replicate{Stream: raft, Entries: large}, true},
		"small":        {core.Replicate{Stream: raft, Entries: make([]core.Entry, 1)}, false},
		"mirrored":     {core.Replicate{Stream: mirrored, Entries: large}, false},
		"another mode": {core.Replicate{Stream: raft, Gen: 1, Entries: large}, false},
		"metadata":     {core.Replicate{Stream: core.CatalogStream, Entries: large}, false},
	} {
		tt.message.Type = core.RepAppend
		atLimit, above := n.shouldDrop(&tt.message, n.queueLimit()), n.shouldDrop(&tt.message, n.queueLimit()+1)
		if atLimit || above != tt.want {
			t.Errorf("%s: dropped at the limit: %v, and above it: %v", name, atLimit, above)
		}
	}
}
