package outbox_test

import (
	"bytes"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/pace"
	"trine/internal/core/shard/outbox"
)

func TestEncodedRecordsAreSentWithoutACopyAndInOrder(t *testing.T) {
	strict := plain
	strict.Queue = &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}
	strict.Queue.StrictPriorities = true
	for _, c := range []struct {
		def    core.Definition
		shared bool
	}{{plain, true}, {strict, false}} {
		large := core.Append{Records: []core.Record{{Stamp: -1, Value: make([]byte, 1<<20), HasPriority: true}}}
		reference := newFixture(t, c.def, 2, 3)
		reference.add(core.Append{})
		reference.sent("small batch", "[2:-1<0]")
		reference.add(large)
		want := reference.sent("large batch", "[2:1<2]")[0].Body.Batch

		f, requests := newFixture(t, c.def, 2, 3), []core.Append{{Records: make([]core.Record, 2)}, large}
		outbox.EncodeLarge(requests, func() core.Stamp { return f.Loop.Now.Wall })
		equal(t, "small request is encoded", requests[0].Batch != nil, false)
		f.add(requests[0])
		if !c.shared {
			f.box.Flush()
		}
		f.add(requests[1])
		f.add(core.Append{})
		got := f.sent("batches", "[2:-1<0 2:1<2 2:2<3]")[1].Body.Batch
		equal(t, "same bytes as without EncodeLarge", bytes.Equal(got, want), true)
		equal(t, "same memory as the encoding", &got[0] == &requests[1].Batch[0], c.shared)
	}
}

func TestLocalLeaderGetsACopyOfALargeBatchThatAConnectionMayReferTo(t *testing.T) {
	f := newFixture(t, log, 2, 1)
	f.add(core.Append{Records: []core.Record{{Stamp: -1, Value: make([]byte, pace.SharedBatchBytes)}}})
	sent := f.sent("remote leader", "[2:-1<0]")[0].Body.Batch
	f.def.Leader, f.def.Epoch = 1, f.def.Epoch+1
	f.box.LeaderChanged(f.def)
	f.box.Flush()
	equal(t, "same bytes", bytes.Equal(f.local[0].Batch, sent), true)
	equal(t, "same memory", &f.local[0].Batch[0] == &sent[0], false)
}

func TestQueueWithStrictPrioritiesStoresThemInItsOwnForm(t *testing.T) {
	var batches [][]byte
	for _, strict := range []bool{false, true} {
		def := core.Definition{Policy: log.Policy, Queue: new(*plain.Queue)}
		def.Queue.StrictPriorities = strict
		f := newFixture(t, def, 2, 3)
		f.add(core.Append{Records: []core.Record{{Stamp: -1, HasPriority: true}}})
		batches = append(batches, f.sent("batch", "[2:-1<0]")[0].Body.Batch)
	}
	equal(t, "same batch", bytes.Equal(batches[0], batches[1]), false)
}

func TestEncodedRecordsForALogOrADeletedStream(t *testing.T) {
	f, requests := newFixture(t, log, 2, 3), []core.Append{{Records: []core.Record{{Value: make([]byte, 1<<20)}}}}
	outbox.EncodeLarge(requests, func() core.Stamp { return 1 })
	f.add(requests[0])
	requests[0].Stream = 99
	f.add(requests[0])
	f.sent("batches", "[2:-1<0]")
	f.expect("errors", core.NotExist)
}

func TestLargeRecordsAndLargeRequestsAreEncodedInAdvance(t *testing.T) {
	for _, c := range []struct {
		records, bytes int
		encoded        bool
	}{{0, 0, false}, {1, 8 << 10, false}, {64, 8 << 10, false}, {128, 8 << 10, true}, {1, 16 << 10, true}} {
		requests := []core.Append{{Records: slices.Repeat([]core.Record{{Value: make([]byte, c.bytes)}}, c.records)}}
		outbox.EncodeLarge(requests, func() core.Stamp { return 1 })
		if encoded := requests[0].Batch != nil; encoded != c.encoded {
			t.Errorf("%d records of %d bytes: encoded = %v, want %v", c.records, c.bytes, encoded, c.encoded)
		}
	}
}
