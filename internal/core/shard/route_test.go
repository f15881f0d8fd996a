package shard

import (
	"math/rand/v2"
	"slices"
	"testing"

	"trine/internal/core"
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
		r.Route(Event{Kind: Asked, Ask: &Ask{Appends: appends}}, func(to int, e Event) {
			for _, a := range e.Ask.Appends {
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
