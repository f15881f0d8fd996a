package mqtt

import (
	"testing"
	"testing/synctest"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/util/memory"
)

// largeLog returns a new batch of 1 MiB for each read.
type largeLog struct{ front.Log }

func (largeLog) Read(_ core.Read, done func([]core.ReadAnswer)) {
	done([]core.ReadAnswer{{Batches: [][]byte{make([]byte, 1<<20)}}})
}

func TestSubscribersShareARetainedReadAndOthersWaitForItsMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var all retainedReads
		account, results := memory.NewAccount(1<<20), make(chan *byte, 3)
		start := func(from core.Offset) (release func()) {
			part := core.ReadPart{From: from}
			r, release := all.open(part)
			go func() {
				a, err := r.load(t.Context(), largeLog{}, account, part)
				if err == nil {
					results <- &a.Batches[0][0]
				}
			}()
			synctest.Wait()
			return release
		}
		first, second, other := start(0), start(0), start(1)
		if a, b := <-results, <-results; a != b {
			t.Error("two subscribers of one message have separate copies")
		}
		first()
		synctest.Wait()
		if len(results) > 0 {
			t.Error("another message was kept without memory")
		}
		second()
		<-results
		other()
		if account.Total() != 0 || len(all.reads) != 0 {
			t.Errorf("%d bytes and %d reads remain", account.Total(), len(all.reads))
		}
	})
}
