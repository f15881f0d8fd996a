package catchup

import (
	"testing"

	"trine/internal/core"
)

// fetch is a transfer from node 1, whose first request has been sent.
type fetch struct {
	*Receiver
	t        *testing.T
	transfer *Transfer
	request  *core.Fill
	pieces   uint64
}

func startFetch(t *testing.T, r *Receiver, stream core.StreamID, through core.Index) *fetch {
	t.Helper()
	f := &fetch{Receiver: r, t: t, transfer: NewTransfer(t0, stream)}
	r.Start(f.transfer, 1, through)
	f.request = only(t, "requests", sent[*core.Fill](r.Poll(t0)))
	return f
}

// stream delivers the next piece of the response.
func (f *fetch) stream(now core.Time, m *core.Filled) Actions {
	f.pieces++
	m.Stream, m.ID, m.Piece = f.request.Stream, f.request.ID, f.pieces
	f.Receive(now, 1, m)
	a := f.Poll(now)
	for _, request := range sent[*core.Fill](a) {
		if request.Stream == m.Stream {
			f.request = request
		}
	}
	return a
}

func (f *fetch) written(now core.Time) Actions {
	f.Written(f.transfer)
	return f.Poll(now)
}

func fragment(e core.Entry, from, to int) *core.Filled {
	m := &core.Filled{Next: e.Index, Partial: to < len(e.Data)}
	if !m.Partial {
		m.Next++
	}
	e.Data = e.Data[from:to]
	m.Entries = []core.Entry{e}
	return m
}

func TestSmallTransferIsOneRequestAndOneWrite(t *testing.T) {
	f := startFetch(t, NewReceiver(8*mib), 7, 5)
	expect(t, "request", *f.request, core.Fill{Stream: 7, ID: 1, From: 1, Through: 5, Window: 4 * mib})
	a := f.stream(t0, piece(1, 4, 100))
	expect(t, "acknowledgment", *only(t, "acks", sent[*core.FillAck](a)), core.FillAck{Stream: 7, Piece: 1, Window: 4 * mib})
	expect(t, "other actions", len(a.Sends)+len(a.Writes), 1)
	last := piece(5, 5, 100)
	last.Done = true
	a = f.stream(t0, last)
	expect(t, "canceled", only(t, "acks", sent[*core.FillAck](a)).Cancel, 0)
	expect(t, "write", a.Writes, []Write{{Transfer: f.transfer, Entries: entries(1, 5, 100), First: true, Last: true}})
	expect(t, "finished before the write, and bytes", []int{len(a.Finished), f.Bytes()}, []int{0, 500})
	expect(t, "finished", f.written(t0).Finished, []*Transfer{f.transfer})
	expect(t, "state", *f.transfer, Transfer{Stream: 7, Next: 6, Since: t0, last: 5, lastEpoch: 1, begun: true})
	expect(t, "bytes", f.Bytes(), 0)
	expect(t, "idle", f.Poll(t0), Actions{})
}

func TestTransferWithoutEntriesStillDiscardsEarlierOnes(t *testing.T) {
	r, transfer := NewReceiver(0), &Transfer{Stream: 7, Kept: 5, Next: 6}
	r.Start(transfer, 1, 5)
	a := r.Poll(t0)
	if w := only(t, "writes", a.Writes); !w.First || w.Large || len(w.Entries)+len(a.Sends)+len(a.Finished) > 0 {
		t.Errorf("got %+v", a)
	}
	r.Start(transfer, 1, 5) // the leader repeats its checkpoint
	expect(t, "while writing", r.Poll(t0), Actions{})
	r.Written(transfer)
	only(t, "finished transfers", r.Poll(t0).Finished)
}

func TestCompactedLogMayHaveGaps(t *testing.T) {
	f := startFetch(t, NewReceiver(8*mib), 7, 100)
	f.stream(t0, piece(20, 21, 100))
	expect(t, "large", only(t, "writes", f.Poll(t0+batchDelay).Writes).Large, true)
	expect(t, "position", []any{f.transfer.Next, f.transfer.lastEpoch}, []any{core.Index(22), core.Epoch(3)})
	expect(t, "finished early", len(f.written(t0).Finished), 0)
	a := f.stream(t0, &core.Filled{Next: 101, Done: true})
	expect(t, "finished, writes and next index", []int{len(a.Finished), len(a.Writes), int(f.transfer.Next)}, []int{1, 0, 101})
	expect(t, "large", f.transfer.Large(), true)
}

func TestFragmentsAreJoined(t *testing.T) {
	f, e := startFetch(t, NewReceiver(8*mib), 7, 3), entry(3, 1064)
	f.stream(t0, fragment(e, 0, 400))
	a := f.stream(t0, fragment(e, 400, 800))
	expect(t, "acknowledgments, writes and bytes", []int{len(a.Sends), len(a.Writes), f.Bytes()}, []int{1, 0, 800})
	a = f.stream(t0, fragment(e, 800, 1000))
	expect(t, "entries", only(t, "writes", a.Writes).Entries, []core.Entry{e})
	expect(t, "bytes", f.Bytes(), 1064)
}

func TestInvalidPieceFailsTheTransfer(t *testing.T) {
	begun := fragment(entry(4, 200), 0, 50)
	for name, pieces := range map[string][]*core.Filled{
		"error":                      {{Kind: core.NotLeader, Next: 5}},
		"no progress":                {{Next: 3}},
		"repeated entry":             {piece(2, 4, 100)},
		"source lags":                {{Next: 10, Done: true}},
		"fragment beyond the range":  {fragment(entry(11, 200), 0, 50)},
		"fragment without an entry":  {{Partial: true, Next: 3}},
		"fragment with two entries":  {{Partial: true, Next: 3, Entries: entries(3, 4, 100)}},
		"fragment with a wrong next": {{Partial: true, Next: 4, Entries: entries(3, 3, 100)}},
		"fragment is abandoned":      {begun, piece(5, 5, 100)},
		"fragment ends in nothing":   {begun, {Next: 11}},
	} {
		f := startFetch(t, NewReceiver(8*mib), 7, 10)
		a := f.stream(t0, piece(1, 2, 100))
		for _, m := range pieces {
			expect(t, name+": failed early", len(a.Failed), 0)
			a = f.stream(t0, m)
		}
		expect(t, name, []any{len(a.Failed), f.transfer.Running(), f.Bytes(), f.disk.bytes}, []any{1, false, 0, 0})
		expect(t, name+": writes", len(f.Poll(t0+core.Second).Writes), 0)
	}
}

func TestAllStreamsAreRequestedAtOnce(t *testing.T) {
	r := NewReceiver(8 * mib)
	for id := range core.StreamID(100) {
		r.Start(NewTransfer(t0, id), 1, 5)
	}
	expect(t, "requests", len(sent[*core.Fill](r.Poll(t0))), 100)
}

func TestAcknowledgmentsWaitForTheDisk(t *testing.T) {
	f := startFetch(t, NewReceiver(0), 7, 100)
	expect(t, "acks below the budget", len(f.stream(t0, piece(1, 1, budgetMin/2-100)).Sends), 1)
	expect(t, "acks at the budget", len(f.stream(t0, piece(2, 2, 100)).Sends), 0)
	expect(t, "silence", f.Silence(t0+core.Minute, f.transfer), 0)
	f.Receive(t0, 1, &core.Filled{Stream: 9, Piece: 77})
	expect(t, "ack of an append", sent[*core.FillAck](f.Poll(t0)), []*core.FillAck{{Stream: 9, Piece: 77, Window: budgetMin / 2}})
	f.Start(NewTransfer(t0, 8), 2, 5)
	expect(t, "window of a second source", only(t, "requests", sent[*core.Fill](f.Poll(t0))).Window, budgetMin/4)
	a := f.written(t0 + 5*ms)
	expect(t, "ack after the write", sent[*core.FillAck](a), []*core.FillAck{{Stream: 7, Piece: 2, Delay: 5 * ms, Window: budgetMin / 4}})
}

func TestReceiverKeepsItsRateLimit(t *testing.T) {
	r := NewReceiver(8 * mib)
	r.Limit.BytesPerSecond = 4000
	f := startFetch(t, r, 7, 100)
	expect(t, "window", f.request.Window, 1001)
	only(t, "acks", sent[*core.FillAck](f.stream(t0, piece(1, 1, 120))))
	a, due := f.stream(t0, piece(2, 2, 120)), t0+30*ms-rateSlack
	expect(t, "acks above the limit", len(sent[*core.FillAck](a)), 0)
	expect(t, "pause", a.WakeAt, due)
	only(t, "acks", sent[*core.FillAck](r.Poll(due)))
}

func TestStoppedTransferIsCanceledAndResumed(t *testing.T) {
	f := startFetch(t, NewReceiver(8*mib), 7, 100)
	only(t, "writes", f.stream(t0, piece(1, 4, batchMin/4)).Writes)
	f.stream(t0, piece(5, 6, 100))
	f.Stop(f.transfer)
	f.Stop(f.transfer)
	expect(t, "bytes", f.Bytes(), 0)
	old := f.request
	expect(t, "canceled", only(t, "acks", sent[*core.FillAck](f.stream(t0, piece(7, 7, 100)))).Cancel, old.ID)

	f.Start(f.transfer, 1, 5)
	expect(t, "canceled after the restart", only(t, "acks", sent[*core.FillAck](f.stream(t0, piece(8, 8, 100)))).Cancel, old.ID)
	expect(t, "next index", f.request.From, 5)
	expect(t, "writes before the old one ends", len(f.stream(t0, piece(5, 5, 100)).Writes), 0)
	expect(t, "write", f.written(t0).Writes, []Write{{Transfer: f.transfer, Entries: entries(5, 5, 100), Last: true, Large: true}})
	f.Stop(f.transfer)
	expect(t, "after a stop", f.written(t0), Actions{})
}

func TestStartExtendsOrRestartsARunningTransfer(t *testing.T) {
	f := startFetch(t, NewReceiver(8*mib), 7, 5)
	for _, through := range []core.Index{5, 6} {
		f.Start(f.transfer, 1, through)
		expect(t, "requests while one is open", len(f.Poll(t0).Sends), 0)
	}
	f.stream(t0, piece(1, 5, 100))
	expect(t, "extension", []core.Index{f.request.From, f.request.Through}, []core.Index{6, 6})
	f.Start(f.transfer, 1, 5)
	expect(t, "after a lower checkpoint", only(t, "requests", sent[*core.Fill](f.Poll(t0))).From, 1)
	f.Start(f.transfer, 1, 4) // it waits for node 1 when it moves to node 2
	f.Start(f.transfer, 2, 4)
	expect(t, "source", only(t, "requests", f.Poll(t0).Sends).To, 2)
	f.Start(NewTransfer(t0, 7), 2, 4)
	expect(t, "a replaced transfer runs", f.transfer.Running(), false)
}

func TestDisconnectionFailsOnlyThatSource(t *testing.T) {
	f := startFetch(t, NewReceiver(0), 7, 100)
	other, second := NewTransfer(t0, 8), NewTransfer(t0, 3)
	f.Start(other, 2, 5)
	f.Start(second, 1, 5)
	f.stream(t0, piece(1, 1, budgetMin))
	f.Receive(t0, 2, &core.Filled{Stream: 9, Piece: 1, Entries: entries(1, 1, 100)})
	f.Disconnected(1)
	a := f.Poll(t0)
	expect(t, "failed", a.Failed, []*Transfer{second, f.transfer})
	expect(t, "messages and the other transfer", []any{len(a.Sends), a.Sends[0].To, other.Running()}, []any{1, core.NodeID(2), true})
	expect(t, "sources", only(t, "sources", f.sources).node, 2)
}

func TestSilenceCountsFromTheRequestOrTheLastPiece(t *testing.T) {
	f := startFetch(t, NewReceiver(8*mib), 7, 5)
	expect(t, "after the request", f.Silence(t0+5, f.transfer), 5)
	f.stream(t0+10, piece(1, 1, 100))
	expect(t, "after a piece", f.Silence(t0+12, f.transfer), 2)
	f.stream(t0+20, piece(2, 5, 100))
	f.Receive(t0+20, 1, &core.Filled{Stream: 7, Piece: 9}) // it follows an append
	expect(t, "after the last piece", []any{f.Silence(t0+30, f.transfer), f.transfer.Running()}, []any{core.Time(0), true})
}

func TestWritesAreBatched(t *testing.T) {
	f := startFetch(t, NewReceiver(64*mib), 7, 1000)
	a := f.stream(t0, piece(1, 1, batchMin-100))
	expect(t, "below the size", []core.Time{core.Time(len(a.Writes)), a.WakeAt}, []core.Time{0, t0 + batchDelay})
	expect(t, "before the delay", len(f.Poll(t0+batchDelay-1).Writes), 0)
	only(t, "writes", f.stream(t0+ms, piece(2, 2, 100)).Writes)
	expect(t, "during a write", len(f.stream(t0+ms, piece(3, 10, 512*kib)).Writes), 0)

	now := t0 + 11*ms
	for range 3 {
		expect(t, "entries of the next batch", len(only(t, "writes", f.written(now).Writes).Entries), 2)
	}
	f.written(now)
	f.stream(now, piece(11, 11, 2*mib))
	expect(t, "an entry above the limit", len(only(t, "writes", f.written(now).Writes).Entries), 1)
	f.written(now)
	expect(t, "the next delay", f.stream(now+ms, piece(12, 12, 100)).WakeAt, now+ms+batchDelay)
}

func TestBatchesOfManyStreamsAreBounded(t *testing.T) {
	for size, want := range map[int]int{100: batchWritesMax, 64 * kib: batchMax / (64 * kib)} {
		r := NewReceiver(1 << 30)
		for id := range core.StreamID(300) {
			r.Start(NewTransfer(t0, id), 1, 1)
		}
		data := entries(1, 1, size)
		for _, request := range sent[*core.Fill](r.Poll(t0)) {
			r.Receive(t0, 1, &core.Filled{Stream: request.Stream, ID: request.ID, Piece: 1, Entries: data, Next: 2})
		}
		writes := r.Poll(t0).Writes
		expect(t, "writes", len(writes), want)
		for _, w := range writes[1:] {
			r.Written(w.Transfer)
		}
		expect(t, "writes before the batch ends", len(r.Poll(t0).Writes), 0)
		r.Stop(writes[0].Transfer) // its stream is deleted, so the write never completes
		expect(t, "writes in the next batch", len(r.Poll(t0).Writes), min(want, 300-want))
	}
}

func TestCompleteTransferThatNeedsTwoWritesIsLarge(t *testing.T) {
	f := startFetch(t, NewReceiver(64*mib), 7, 2)
	first := only(t, "writes", f.stream(t0, piece(1, 2, mib)).Writes)
	second := only(t, "writes", f.written(t0).Writes)
	expect(t, "large", []bool{first.Large, second.Large}, []bool{true, true})
	expect(t, "last", []bool{first.Last, second.Last}, []bool{false, true})
}

func TestTransferContinuesAfterAFragmentedEntryUntilItIsStopped(t *testing.T) {
	f, e := startFetch(t, NewReceiver(8*mib), 7, 9), entry(1, 1064)
	last := fragment(e, 400, 1000)
	last.Start = 40
	f.stream(t0, fragment(e, 0, 400))
	f.stream(t0, last)
	expect(t, "data of the message", len(last.Entries[0].Data), 600)
	expect(t, "failures, bytes and start", []int{len(f.stream(t0, piece(2, 2, 100)).Failed), f.Bytes(), int(f.transfer.Start)}, []int{0, 1164, 40})
	f.Stop(f.transfer)
	f.Disconnected(1)
	expect(t, "failures after the stop", len(f.Poll(t0).Failed), 0)
}
