package node

import (
	"slices"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/core/shard"
	wire "trine/internal/peerwire"
)

// received returns the messages of type T that have reached a member.
func received[T core.Message](m *member) (all []T) {
	for _, e := range m.script.events() {
		if message, ok := e.Msg.(T); ok {
			all = append(all, message)
		}
	}
	return all
}

func TestOversizeMessageFailsOnlyItsOperation(t *testing.T) {
	a, b := pairOffering(t, 1, 1, "")
	k := a.onlyLink(t)
	k.limit = wire.MessageMax
	a.view.publish(&shard.View{Streams: []*core.Stream{{ID: 7, Definition: core.Definition{Name: "files"}}}})
	data := make([]byte, wire.MessageMax)
	entries := []core.Entry{{Kind: core.EntryBatch, Data: data}}
	var o outbox
	for _, m := range []core.Message{
		&core.Replicate{Stream: 7, Type: core.RepAppend, Entries: entries},
		&core.Filled{Stream: 7, ID: 1, Entries: entries},
		&core.Request{ID: 2, Body: &core.Enter{Stream: 7, Batch: data}},
		&core.Response{ID: 3, Body: &core.ReadDone{Parts: []core.ReadAnswer{{Batches: [][]byte{data}}}}},
		&core.Replicate{Stream: 8, Type: core.RepAppend},
	} {
		o.send(k, &shard.Send{Lane: core.LaneBulk, Msg: m})
	}
	o.flush(false)
	eventually(t, "the other stream's message and the local error arrive", func() bool {
		return len(received[*core.Replicate](b)) > 0 && len(received[*core.Response](a)) > 0
	}, a, b)

	if got := received[*core.Replicate](b); len(got) != 1 || got[0].Stream != 8 {
		t.Errorf("the peer received %d appends, the first for stream %d", len(got), got[0].Stream)
	}
	if got := received[*core.Filled](b); len(got) != 1 || got[0].ID != 1 || got[0].Kind != core.TooLarge {
		t.Errorf("the catch-up was answered with %v", got)
	}
	if got := received[*core.Response](a)[0]; got.ID != 2 || core.KindOf(got.Err.OrNil()) != core.TooLarge {
		t.Errorf("the request ended with %+v", got)
	}
	if got := received[*core.Response](b); len(got) != 1 || core.KindOf(got[0].Body.(*core.ReadDone).Parts[0].Err) != core.TooLarge {
		t.Errorf("the read was answered with %v", got)
	}
	if a.onlyLink(t) != k || !a.logged.has("stream=files") {
		t.Errorf("the link was replaced, or the log lacks the stream:\n%s", a.logged.text())
	}
}

func TestLinkCarriesSeveralLargestEntriesAtOnce(t *testing.T) {
	a, b := pairOffering(t, 1, 1, "")
	k := a.onlyLink(t)
	var o outbox
	entries := []core.Entry{{Kind: core.EntryBatch, Data: make([]byte, core.EntryBytesMax)}}
	for id := range core.StreamID(pendingMax/core.EntryBytesMax + 2) {
		o.send(k, &shard.Send{Lane: core.LaneBulk, Msg: &core.Replicate{Stream: id, Type: core.RepAppend, Entries: entries}})
	}
	time.Sleep(time.Duration(pendingGrace) + time.Millisecond) // as on a slow network
	o.send(k, &shard.Send{Lane: core.LaneBulk, Msg: &core.Held{}})
	o.flush(false)
	eventually(t, "all messages arrive", func() bool { return len(received[*core.Held](b)) > 0 }, a, b)
	got := received[*core.Replicate](b)
	if len(got) != pendingMax/core.EntryBytesMax+2 ||
		slices.ContainsFunc(got, func(m *core.Replicate) bool { return len(m.Entries[0].Data) != core.EntryBytesMax }) {
		t.Errorf("%d entries arrived, or some are incomplete", len(got))
	}
}
