package model

import (
	"runtime"
	"testing"
	"weak"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/util/memory"
)

func TestChannelDoesNotKeepTheBodyOfItsLastMessage(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		var body weak.Pointer[byte]
		c.call(func() {
			m := c.message(parseCommand("publish amq.topic k a size=100000 other-protocol synced"))
			body = weak.Make(&m.Record.Value[0])
			c.p.Publish(m)
		}, "a unroutable")
		runtime.GC()
		f.equal("the body was freed", body.Value() == nil, true)
	})
}

// compressedBatch returns a batch with values of the given sizes.
func compressedBatch(t *testing.T, sizes ...int) []byte {
	var records []core.Record
	for _, size := range sizes {
		records = append(records, core.Record{Value: make([]byte, size)})
	}
	batch, err := new(record.Coder).Recompress(batchAt(0, records...), record.Snappy, record.UnpackedMax)
	if err != nil {
		t.Fatal(err)
	}
	return batch
}

func TestDecompressedMessagesAreReservedUntilTheyAreSent(t *testing.T) {
	const size = 1 << 20
	batch := compressedBatch(t, size)
	run(t, func(f *fixture, c *conn) {
		c.must("queue s x-queue-type=stream; publish - s a")
		f.api.editAnswer = func(a *core.ReadAnswer) { a.Batches = [][]byte{batch} }
		account := f.b.Budget().Account()
		regular, _ := account.TryReserve(memory.Responses, account.Limit(memory.Responses)-size/2)
		overdraft, _ := account.TryReserve(memory.Responses, size)
		c.read("s slow", fromFirst)
		f.equal("waiting reservations", account.Waiting(memory.Responses), 1)
		f.equal("entries without memory", len(c.cs.Entries()), 0)

		c.call(func() { c.cs.opts.OnReadable = func() { c.out.Share(c.cs.Entries()[0].Record.Value) } })
		regular.Release()
		overdraft.Release()
		f.settle()
		f.equal("unsent bytes", c.out.Len(), size)
		f.equal("the output is reserved", account.Used(memory.Responses) >= size, true)
		c.out.Close()
	})
}

func TestEntriesCountTheWholeDecompressedBatch(t *testing.T) {
	const large = decodeBytesMax
	for name, row := range map[string]struct {
		cursor cursor
		sizes  []int
	}{
		"before the start": {cursor{minimum: 1}, []int{2 * large, 1}},
		"filtered":         {cursor{ReadOptions: ReadOptions{Filter: func(e *Entry) bool { return e.Offset == 0 }}}, []int{1, 2 * large}},
		"beyond the limit": {cursor{}, []int{large, large}},
	} {
		r := row.cursor.decode(core.ReadAnswer{Batches: [][]byte{compressedBatch(t, row.sizes...)}})
		if len(r.entries) != 1 || r.size < 2*large {
			t.Errorf("%s: got %d entries in %d bytes, want 1 in at least %d", name, len(r.entries), r.size, 2*large)
		}
	}
}

func TestAbandonedTransactionStopsWaitingForMemory(t *testing.T) {
	const size = 1 << 20
	for name, abandon := range map[string]func(*conn){
		"rollback":      func(c *conn) { c.event(func() { c.Flow.ReleaseTransaction(size) }) },
		"disconnection": func(c *conn) { c.disconnect() },
	} {
		run(t, func(f *fixture, c *conn) {
			account := f.b.Budget().Account()
			regular, _ := account.TryReserve(memory.Transactions, account.Limit(memory.Transactions)-size/2)
			defer regular.Release()
			overdraft, _ := account.TryReserve(memory.Transactions, size)
			defer overdraft.Release()
			c.event(func() { f.equal("error", c.Flow.ReserveTransaction(size), nil) })
			f.equal("waiting reservations before the "+name, account.Waiting(memory.Transactions), 1)
			abandon(c)
			f.equal("waiting reservations after the "+name, account.Waiting(memory.Transactions), 0)
			f.equal("parked after the "+name, c.Flow.Parked(), false)
		})
	}
}
