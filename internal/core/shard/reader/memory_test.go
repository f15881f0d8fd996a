package reader_test

import (
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/readmem"
	"trine/internal/core/shard/shardtest"
)

// newExhausted returns a node without free memory, whose replica has a large batch at offset 4.
func newExhausted(t *testing.T, at ...core.NodeID) (f *fixture, memory *shardtest.Memory, large core.Entry) {
	f = newFixture(t, mirror, at...)
	memory, f.d.ReadMemory = f.LimitMemory(0)
	f.other.ReadMemory = f.d.ReadMemory
	return f, memory, f.base.Add(strings.Repeat("x", 1<<19))
}

func (f *fixture) free(memory *shardtest.Memory) string {
	memory.Limit = 1
	f.Advance(readmem.PollInterval)
	return f.result()
}

func (f *fixture) expectReleaseAfterCallback(memory *shardtest.Memory, e core.Entry) {
	f.T.Helper()
	equal(f.T, "reserved", memory.Total(), len(e.Data))
	f.Answer()
	equal(f.T, "reserved after the callback", memory.Total(), 0)
}

func TestReadFromTheTailIsShortenedOrWaitsForMemory(t *testing.T) {
	f, memory, large := newExhausted(t, 1, 2, 3)
	equal(t, "small batches", f.read(core.Read{BytesMin: 1 << 20, Wait: core.Second}, part{}), "2")
	equal(t, "beside a large one", f.read(core.Read{}, part{From: 4}, part{}), "0,2")
	equal(t, "polling", f.read(core.Read{Polling: true, Wait: core.Second}, part{From: 4}), "")
	f.Advance(core.Second)
	equal(t, "polling, after its timeout", f.result(), "0")
	f.read(core.Read{Wait: core.Second}, part{From: 4})
	f.Advance(2 * core.Second)
	equal(t, "not polling", f.result(), "")
	equal(t, "with memory", f.free(memory), "1")
	f.expectReleaseAfterCallback(memory, large)
}

func TestLargeFirstBatchIsLoadedOnlyWithAReservation(t *testing.T) {
	f, memory, large := newExhausted(t, 1, 2, 3)
	f.base.DropTail()
	f.read(core.Read{}, part{From: 4})
	equal(t, "size of the load", f.Loop.Out.Loads[0].BytesMax, readmem.ShortBytes)
	f.loaded(nil, shardtest.Oversize(large))
	equal(t, "loads without memory", len(f.Loop.Out.Loads), 0)
	f.free(memory)
	f.loaded(nil, shardtest.Oversize(large))
	equal(t, "result", f.loaded([]core.Entry{large}, nil), "1")
	f.expectReleaseAfterCallback(memory, large)
}

func TestLongPollHoldsNoMemory(t *testing.T) {
	f, memory, _ := newExhausted(t, 1, 2, 3)
	f.free(memory)
	equal(t, "result", f.read(core.Read{BytesMin: 1 << 20, Wait: core.Second}, part{}), "")
	equal(t, "reserved", memory.Total(), 0)
}

func TestReadAcrossShardsWaitsForMemoryOnlyWithoutData(t *testing.T) {
	f, memory, large := newExhausted(t, 1, 2, 3)
	other, _ := f.add(mirror, 1, 2, 3)
	other.Add("a")
	equal(t, "with data", f.read(core.Read{}, part{From: 4}, part{Stream: other.ID}), "0,1")
	parts := []part{{From: 4}, {Stream: other.ID, From: 1}}
	equal(t, "polling", f.read(core.Read{Polling: true, BytesMin: 1, Wait: core.Second}, parts...), "")
	f.Advance(core.Second)
	equal(t, "polling, after its timeout", f.result(), "0,0")
	equal(t, "without data", f.read(core.Read{}, parts...), "")
	equal(t, "with memory", f.free(memory), "1,0")
	f.expectReleaseAfterCallback(memory, large)
}

func TestRemoteResponseThatDoesNotFitIsShortenedOrRequestedAgain(t *testing.T) {
	f, memory, large := newExhausted(t, 2, 1, 3)
	reply := func(batches ...[]byte) string {
		shardtest.Only[core.Read](f.Node).Reply(&core.ReadDone{Parts: []core.ReadAnswer{{Batches: batches}}})
		return f.result()
	}
	f.read(core.Read{}, part{From: 2})
	equal(t, "small first batch", reply(f.stored[1].Data, large.Data), "1")
	f.read(core.Read{}, part{From: 4})
	equal(t, "large first batch", reply(large.Data), "")
	f.Advance(readmem.PollInterval)
	equal(t, "requests without memory", len(shardtest.Requests[core.Read](f.Node)), 0)
	f.free(memory)
	equal(t, "second response", reply(large.Data), "1")
	f.expectReleaseAfterCallback(memory, large)
}
