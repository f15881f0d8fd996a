package node

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/readmem"
	mem "trine/internal/util/memory"
)

func TestReadsWaitForUnsentResponsesButNotForPublishers(t *testing.T) {
	for _, tt := range []struct {
		pool      readmem.Pool
		responses int
		want      int // reservations of 30 bytes, with a limit of 100
	}{
		{readmem.Pool{Kind: readmem.Reads}, 0, 4},
		{readmem.Pool{Kind: readmem.Reads}, 70, 1},
		{readmem.Pool{Kind: readmem.Refetches}, 100, 0},
		{readmem.Pool{Kind: readmem.Deliveries}, 70, 4},
		{readmem.Pool{Kind: readmem.Deliveries}, 100, 0},
		{readmem.Pool{Kind: readmem.Deliveries, Peer: 2}, 100, 2},
		{readmem.Pool{Kind: readmem.Reads, Peer: 2}, 100, 2},
		{readmem.Pool{Kind: readmem.Reads, Peer: 3}, 0, 0},
		{readmem.Pool{Kind: readmem.ReadAhead}, 100, 2},
	} {
		account := mem.NewAccount(200)
		account.Add(mem.Requests, 1000)
		account.Add(mem.Responses, tt.responses)
		m := newReadMemory(account, &loops{links: map[core.NodeID]*link{2: {}, 3: {}}})
		m.loops.links[3].unsent.Store(50)
		before, got := account.Total(), 0
		for got < 10 && m.Reserve(tt.pool, 30) {
			got++
		}
		m.Release(tt.pool, got*30)
		if leaked := account.Total() - before; got != tt.want || leaked != 0 {
			t.Errorf("%+v: granted %d reservations, and leaked %d bytes", tt, got, leaked)
		}
	}
}
