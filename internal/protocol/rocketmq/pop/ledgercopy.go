package pop

import (
	"log/slog"
	"math/rand/v2"
	"sync"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front"

	"trine/internal/protocol/rocketmq/pop/ledger"
)

// Each node keeps a local copy of a ledger by following the ledger's stream, and appends entries to that stream.
// The stream's leader writes snapshots and trims it.

// ledgerOptions are what a Clerk needs to know.
type ledgerOptions struct {
	Name    string                                   // of the ledger's stream, which the first entry makes
	Streams string                                   // what the names of the streams that it is about begin with
	After   func(d core.Time, do func(now core.Now)) // calls do when d has passed
	Changed func(ks []ledger.Key)                    // told what entries were about, on the node's loop
	SumMin  int                                      // 8 MiB: of entries, before they are summed up
	Log     *slog.Logger
}

// ledgerCopy is safe for any goroutine. It calls back on the node's loop.
type ledgerCopy struct {
	core   front.Core
	o      ledgerOptions
	stream *front.LazyStream

	mu      sync.Mutex
	l       *ledger.Ledger
	takes   map[uint64]func(taken bool, err error)
	id      uint64 // of the last take
	bytes   int    // of entries since the last sum
	summing bool
}

const sumMin = 8 << 20

// newLedgerCopy begins to follow the ledger.
func newLedgerCopy(c front.Core, o ledgerOptions) *ledgerCopy {
	if o.SumMin == 0 {
		o.SumMin = sumMin
	}
	k := &ledgerCopy{core: c, o: o, l: ledger.New(0), takes: map[uint64]func(bool, error){},
		id: rand.Uint64()} // so that no two nodes mean the same
	d := core.Definition{Name: o.Name, Policy: core.Majority(3), Keep: core.Keep{SegmentBytes: 16 << 20}}
	k.stream = front.NewLazyStream(c, d, o.After, func() { k.stream.Follow(k.next, k.take) })
	c.Streams().Watch(o.Name, func(s *core.Stream, gone bool) {
		if s.Name == o.Name && !gone {
			k.stream.Found(s.ID)
		}
	})
	return k
}

func (k *ledgerCopy) next() (core.Offset, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.l.At(), true
}

// take applies the answer to a read. If entries were trimmed, it starts again with an empty ledger.
func (k *ledgerCopy) take(a *core.ReadAnswer, trimmed bool) {
	k.mu.Lock()
	if trimmed {
		lost := k.takes
		k.l, k.takes, k.bytes = ledger.New(a.Start), map[uint64]func(bool, error){}, 0
		k.mu.Unlock()
		for _, done := range lost { // in any order: nobody waits for two
			done(false, unknown)
		}
		return
	}
	var calls []func()
	var keys []ledger.Key
	var coder record.Coder
	for _, b := range a.Batches {
		h, err := record.Parse(b)
		if err != nil {
			break
		}
		if err = coder.Each(b, record.UnpackedMax, func(at core.Offset, r *core.Record) bool {
			out, ok := k.apply(at, r.Value)
			if !ok {
				k.o.Log.Error("failed to decode pop ledger entry", "stream", k.o.Name, "offset", at)
			}
			if n := len(keys); n == 0 || keys[n-1] != out.Key {
				keys = append(keys, out.Key)
			}
			if done := k.takes[out.ID]; done != nil && out.ID != 0 {
				delete(k.takes, out.ID)
				calls = append(calls, func() { done(out.Taken, nil) })
			}
			return true
		}); err != nil {
			k.o.Log.Error("failed to read pop ledger", "stream", k.o.Name, "base", h.Base, "err", err)
		}
		k.l.Pass(h.Next())
	}
	coder.Close()
	k.mu.Unlock()
	for _, do := range calls {
		do()
	}
	if len(keys) > 0 {
		k.o.Changed(keys)
		k.sum()
	}
}

// whenCurrent calls do when the copy has all entries that were committed before the call.
func (k *ledgerCopy) whenCurrent(do func(error)) {
	const pollInterval = 50 * core.Millisecond
	k.core.Log().Find(core.Find{Stream: k.stream.ID(), Kind: core.FindEnd}, func(end core.Found, err error) {
		var poll func(core.Now)
		poll = func(core.Now) {
			if next, _ := k.next(); err == nil && next < end.Offset {
				k.o.After(pollInterval, poll)
				return
			}
			do(err)
		}
		k.o.After(0, poll)
	})
}

var unknown = &core.Error{Op: "pop messages", Kind: core.Unknown, Detail: "the pop ledger was reloaded"}

// apply takes an entry. Lock held.
func (k *ledgerCopy) apply(at core.Offset, entry []byte) (ledger.Outcome, bool) {
	summed := k.l.Summed()
	k.bytes += len(entry)
	out, ok := k.l.Apply(at, entry)
	if k.l.Summed() > summed {
		k.bytes = 0
	}
	return out, ok
}

// With lets do look at the copy, which it must not keep; false where the copy does
// not know all yet.
func (k *ledgerCopy) With(do func(l *ledger.Ledger)) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.l.Whole() {
		return false
	}
	do(k.l)
	return true
}

// Take writes takes and calls done once this node's copy has them all, with which of
// them count. An error leaves that open.
func (k *ledgerCopy) Take(ts []*ledger.Take, done func(taken []bool, err error)) {
	taken, left := make([]bool, len(ts)), len(ts)
	var first error
	var mu sync.Mutex
	tell := func(i int) func(bool, error) {
		return func(ok bool, err error) {
			mu.Lock()
			taken[i] = ok
			if first == nil {
				first = err
			}
			left--
			last := left == 0
			mu.Unlock()
			if last {
				done(taken, first)
			}
		}
	}
	entries, ids := make([][]byte, len(ts)), make([]uint64, len(ts))
	k.mu.Lock()
	for i, t := range ts {
		k.id++
		t.ID, ids[i] = k.id, k.id
		k.takes[t.ID] = tell(i)
		entries[i] = t.Encode()
	}
	k.mu.Unlock()
	k.write(entries, false, func(err error) {
		if err == nil {
			return // what became of them is told when they are read
		}
		for _, id := range ids {
			k.mu.Lock()
			tell := k.takes[id]
			delete(k.takes, id)
			k.mu.Unlock()
			if tell != nil {
				tell(false, err)
			}
		}
	})
}

// Write writes entries and calls done, which may be nil, once they hold. No message waits for them, so
// that they may be flushed together with later ones.
func (k *ledgerCopy) Write(entries [][]byte, done func(err error)) { k.write(entries, true, done) }

func (k *ledgerCopy) write(entries [][]byte, patient bool, done func(err error)) {
	a := core.Append{Ack: core.AckCommit, Origin: core.OriginClient, Patient: patient, Records: make([]core.Record, len(entries))}
	for i, e := range entries {
		a.Records[i] = core.Record{Stamp: -1, Value: e}
	}
	if done != nil {
		a.To = told(done)
	}
	k.stream.Append(a)
}

// told is an Appender.
type told func(err error)

// Appended tells.
func (t told) Appended(_ uint64, _ core.Appended, err error) { t(err) }

// sum has this node sum the ledger up, where it leads its stream and enough was written.
func (k *ledgerCopy) sum() {
	k.mu.Lock()
	due := k.bytes > k.o.SumMin && !k.summing && k.l.Whole()
	k.summing = k.summing || due
	k.mu.Unlock()
	if !due {
		return
	}
	s := k.core.Streams().Lookup(k.o.Name)
	if s == nil || s.Leader != k.core.Self().Node {
		k.summed()
		return
	}
	k.core.Cluster().Sync(func(err error) {
		if err != nil {
			k.summed()
			return
		}
		k.writeSum()
	})
}

func (k *ledgerCopy) summed() {
	k.mu.Lock()
	k.summing = false
	k.mu.Unlock()
}

// writeSum forgets the streams that are gone, writes the sum and trims what it stands for.
func (k *ledgerCopy) writeSum() {
	there := map[core.StreamID]bool{}
	for _, s := range k.core.Streams().List(k.o.Streams) {
		there[s.ID] = true
	}
	var entries [][]byte
	gone := map[core.StreamID]bool{}
	k.mu.Lock()
	for _, key := range k.l.Keys() {
		if !there[key.Stream] && !gone[key.Stream] {
			gone[key.Stream] = true
			entries = append(entries, ledger.Forget(ledger.Key{Stream: key.Stream}))
		}
	}
	k.id++
	below := k.l.At()
	entries = append(entries, k.l.Sum(k.id)...)
	k.mu.Unlock()
	k.Write(entries, func(err error) {
		if err != nil {
			k.summed()
			return
		}
		k.core.Log().Trim(core.Trim{Stream: k.stream.ID(), Before: below}, func(core.Offset, error) {
			k.summed() // what was not trimmed is with the next
		})
	})
}
