package outbox

import (
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/core/shard/appender"
)

type batch struct {
	route       *Route
	data        []byte
	parts       []part
	first, last int32 // sequence
	after       int32 // the sequence that precedes it, as last sent
	level       core.Ack
	deadline    core.Time // of its clients; while it is open, the duration

	firstEpoch core.Epoch      // of the first attempt
	firstGen   core.Generation // of the stream, as this node knew it at the first attempt
	mayBeLost  bool            // the leader of an attempt may have committed alone; see core.Enter.Tried

	attempts     int
	call         uint64   // the request of the last attempt at another node
	earlierCalls []uint64 // those that had no response when the next attempt began

	sent, patient bool
	flush         bool // see core.OriginMoved
	shared        bool // with this node's leader, which modifies and keeps the data
	referenced    bool // a connection may still refer to the data
}

// part is one client's request in a batch.
type part struct {
	to    core.Appender
	token uint64
	count int32
}

// noteMode records whether a leader may have committed the batch alone. Such a leader may deliver the batch and then
// lose it in a crash, so the next one must flag it as redelivered. This node may learn of such a mode only after an
// attempt, and the mode may be gone again before the next one.
func (b *batch) noteMode(def *core.Stream) {
	if b.attempts == 0 || def == nil || def.Queue == nil {
		return
	}
	b.firstGen = cmp.Or(b.firstGen, def.Gen)
	b.mayBeLost = b.mayBeLost || def.Changing || def.Policy.Commit == core.CommitLeader || def.Gen != b.firstGen
}

// Appended implements core.Appender. It handles the leader's response.
func (b *batch) Appended(_ uint64, result core.Appended, failure error) {
	r, err, kind := b.route, core.AsError("append", failure), core.KindOf(failure)
	i := slices.Index(r.inflight, b)
	switch {
	case i < 0:
		return
	case kind == core.OutOfOrder && i == 0 && b.after >= 0 && b.after == r.acked:
		// The stream's mode allows this loss, so later batches must not wait for the missing ones.
		r.box.Loop.Error("leader is missing messages that it previously reported as written", "stream", r.Stream, "sequence", r.acked)
		r.acked = -1
		fallthrough
	case kind == core.OutOfOrder || Retriable(err):
		r.Retry(false)
		return
	case kind == core.Duplicate:
		result.Base, err = -1, nil
	}
	r.inflight = slices.Delete(r.inflight, i, i+1)
	b.complete(result, err)
	if err == nil {
		r.acked = b.last
	} else if !appender.RefusesEachBatch(kind) {
		for _, later := range r.inflight[i:] { // they now follow another batch
			later.sent = false
		}
		r.Touch()
	}
}

// complete answers the batch's clients.
func (b *batch) complete(result core.Appended, err *core.Error) {
	for i := range b.parts {
		b.route.box.answer(b.parts[i], result, err)
		if result.Base >= 0 {
			result.Base += core.Offset(b.parts[i].count)
		}
	}
}
