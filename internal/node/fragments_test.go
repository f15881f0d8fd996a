package node

import (
	"bytes"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard"
)

func TestOtherStreamsPassALargeMessageOnItsConnection(t *testing.T) {
	data := bytes.Repeat([]byte("fragments"), mebibyte/2)
	for _, secret := range []string{"", "a secret of two nodes"} {
		a, b := pairOffering(t, 1, 1, secret)
		k := a.onlyLink(t)
		var o outbox
		o.send(k, &shard.Send{Lane: core.LaneBulk, Msg: &core.Filled{Stream: 2, Entries: []core.Entry{{Kind: core.EntryBatch, Data: data}}}})
		o.send(k, &shard.Send{Lane: core.LaneBulk, Msg: &core.Filled{Stream: 2}})
		o.send(k, &shard.Send{Lane: core.LaneBulk, Msg: &core.Filled{Stream: 3}})
		o.flush(true)
		eventually(t, "all messages arrive", func() bool { return len(received[*core.Filled](b)) == 3 }, a, b)
		if got := received[*core.Filled](b); got[0].Stream != 3 || len(got[1].Entries) != 1 || !bytes.Equal(got[1].Entries[0].Data, data) {
			t.Error("the other stream did not come first, or the large message is corrupt or out of order")
		}
		from, to := k.lanes[1], b.onlyLink(t).lanes[1]
		eventually(t, "the byte counts agree, and no memory is counted", func() bool {
			return from.bytesWritten.Load() == to.bytesRead.Load() && to.owed.Load() == 0 &&
				a.memory.unsent.Load() == 0 && k.pending.Load() == 0
		}, a, b)
	}
}

// writeOneBatch does one round of the work of a lane's writer. The caller holds writeMu.
func writeOneBatch(t *testing.T, l *lane) {
	t.Helper()
	if l.take(1 << 30); l.writeTaken() != nil {
		t.Fatal("failed to write")
	}
}

func TestUnfinishedMessageCountsAtTheSenderButNotTowardTheWindow(t *testing.T) {
	a, b := pairOffering(t, 1, 1, "")
	k, to := a.onlyLink(t), b.onlyLink(t).lanes[1]
	from := k.lanes[1]
	from.writeMu.Lock()
	defer from.writeMu.Unlock()
	stopped, resume := make(chan struct{}), make(chan struct{})
	defer close(resume)
	b.onLoop(func() { close(stopped); <-resume })
	<-stopped

	large := &core.Filled{Stream: 2, Entries: []core.Entry{{Kind: core.EntryBatch, Data: make([]byte, 4*mebibyte)}}}
	from.add(large)
	writeOneBatch(t, from)
	writeOneBatch(t, from)
	from.add(large)
	from.add(&core.Filled{Stream: 3})
	writeOneBatch(t, from)
	if unsent, weight := a.memory.unsent.Load(), k.pending.Load(); unsent < 7*mebibyte || weight != messageWeightMax {
		t.Errorf("%d bytes count as unsent and %d toward the link's limit, want over 7 MiB and the second message", unsent, weight)
	}
	eventually(t, "the small message arrives", func() bool { return to.owed.Load() > 0 })
	if owed := to.owed.Load(); owed > largeBuffer+1000 { // one read may also have a part of the next frame
		t.Errorf("the small message counts as %d bytes", owed)
	}
}
