package shard

import (
	"math/rand/v2"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

func TestRouteKeepsTheOrderOfEachStreamsAppends(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		r := Router{uint64(rng.IntN(DataShardsMax + 1))}
		appends := make([]core.Append, 1+rng.IntN(40))
		want, got := map[core.StreamID][]uint64{}, map[core.StreamID][]uint64{}
		for i := range appends {
			id := core.StreamID(rng.IntN(12))
			appends[i], want[id] = core.Append{Stream: id, Token: uint64(i)}, append(want[id], uint64(i))
		}
		r.Route(Event{Kind: Asked, Ask: &request.Append{Appends: appends}}, func(to int, e Event) {
			for _, a := range e.Ask.(*request.Append).Appends {
				if got[a.Stream] = append(got[a.Stream], a.Token); max(to, Control) != r.Of(a.Stream) {
					t.Fatalf("stream %d of shard %d was routed to %d", a.Stream, r.Of(a.Stream), to)
				}
			}
		})
		for id := range want {
			if !slices.Equal(got[id], want[id]) {
				t.Fatalf("%d shards, stream %d: appends %v, want %v", r.data, id, got[id], want[id])
			}
		}
	}
}

func TestStreamsOfOneLeaderSpreadOverTheShards(t *testing.T) {
	const perShard = 16
	for _, shards := range []int{2, 3, 6, 8, 16} {
		for nodes := 1; nodes <= 12; nodes++ {
			for _, step := range []int{1, 1 << 16} { // the partitions of one topic, and queues that are created singly
				counts := make([]int, shards+1)
				for i := range shards * perShard {
					counts[Router{uint64(shards)}.Of(core.StreamID(1<<16+i*nodes*step))]++
				}
				if counts[Control] > 0 || slices.Max(counts) > perShard*3/2 {
					t.Errorf("%d shards, one of %d nodes, step %d: streams per shard %v", shards, nodes, step, counts)
				}
			}
		}
	}
}

func TestEventGoesToTheShardThatOwnsItsSubject(t *testing.T) {
	const id = 77
	r := Router{7}
	owner := r.Of(id)
	ask := func(a request.Request) Event { return Event{Kind: Asked, Ask: a} }
	message := func(m core.Message) Event { return Event{Kind: Message, Msg: m} }
	remote := func(b core.Body) Event { return message(&core.Request{ID: 7*3 + 4, Body: b}) }
	for want, events := range map[int][]Event{
		owner: {{Kind: Flushed, ID: 8*3 + uint64(owner)}, {Kind: Posted, ID: uint64(owner)}, {Kind: Began, ID: id},
			message(&core.Replicate{Stream: id, Type: core.RepAppend}), message(&core.Response{ID: 8*3 + uint64(owner)}), message(&core.Lends{Stream: id}),
			remote(&core.CreditAsk{Credit: core.Credit{Stream: id}}), remote(&core.DetachAsk{Stream: id}), remote(&core.SurveyAsk{Stream: id}),
			ask(&request.Append{Appends: []core.Append{{Stream: id}}}), ask(&request.Settle{Settles: []core.Settle{{Stream: id}}}), ask(&request.Survey{Args: &core.SurveyAsk{Stream: id}})},
		Control: {{Kind: Tick}, {Kind: Measured}, {Kind: ProbeFailed}, {Kind: Redialed}, {Kind: Loaded, ID: 8}, message(&core.Beat{}), message(&core.BeatAnswer{}), message(&core.Probe{}),
			message(&core.Replicate{Stream: core.CatalogStream, Type: core.RepAppend}), ask(&request.Figures{Done: func([]core.Figures) {}}),
			ask(&request.SurveyLed{Each: func(*core.Stream, *core.Survey) {}}), ask(&request.Progress{Args: &core.ProgressAsk{}}), ask(&request.ListTiered{Args: &core.TierPoll{}})},
		Barrier: {{Kind: LinkUp}, {Kind: Failed, ID: 9}, message(&core.Replicate{Stream: id, Type: core.RepVote}), message(&core.Response{ID: 8}), message(&core.Held{}),
			remote(&core.Propose{}), ask(&request.Sync{}), ask(&request.Read{Args: &core.Read{}}), ask(&request.Append{Appends: []core.Append{}}), ask(&request.Settle{Settles: []core.Settle{}}),
			ask(&request.Append{Appends: []core.Append{{Stream: core.CatalogStream}}})},
	} {
		for i, e := range events {
			var got []int
			record := func(to int, routed Event) {
				if got = append(got, to); routed.Ask != e.Ask {
					t.Errorf("event %d for destination %d: the request was copied", i, want)
				}
			}
			r.Route(e, record)
			if (Router{}).Route(e, record); !slices.Equal(got, []int{want, Control}) {
				t.Errorf("event %d: destinations %v with and without data shards, want [%d %d]", i, got, want, Control)
			}
		}
	}
	r.Route(remote(&core.ReadIndex{}), func(to int, _ Event) {
		if to != 1+4 {
			t.Errorf("a read index went to shard %d, want the one that its ID selects", to)
		}
	})
}
