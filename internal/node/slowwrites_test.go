package node

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"trine/internal/core"
	"trine/internal/journal"
)

func TestSlowStreamDelaysNoOtherAndKeepsItsOrder(t *testing.T) {
	simulate(t, func(t *testing.T) {
		m := idle(t, setup{})
		var mu sync.Mutex
		var fast, slow []uint64
		record := func(ids *[]uint64, ready chan struct{}) func([]core.Write) ([]journal.Refusal, error) {
			return func(ws []core.Write) ([]journal.Refusal, error) {
				<-ready
				mu.Lock()
				defer mu.Unlock()
				for _, w := range ws {
					*ids = append(*ids, w.ID)
				}
				return nil, nil
			}
		}
		always, diskReady := make(chan struct{}), make(chan struct{})
		close(always)
		r := newRoad(m.Node, "fast", record(&fast, always), nil)
		r.slow = newSlowWrites(newRoad(m.Node, "slow", record(&slow, diskReady), nil), func(ws []core.Write) []core.StreamID {
			if slices.ContainsFunc(ws, func(w core.Write) bool { return w.ID == 3 }) {
				return []core.StreamID{1}
			}
			return nil
		})
		m.runRoad(t, r)
		write := func(stream core.StreamID, id uint64) core.Write { return sizedWrite(id, stream, core.FlushLazy, 10) }

		r.start([]core.Write{write(1, 1), write(2, 2), write(1, 3)}, false)
		synctest.Wait()
		r.start([]core.Write{write(1, 4), write(2, 5)}, false)
		synctest.Wait()
		check(t, "writes while the disk is behind", list(fast, slow), "[2 5] []")
		check(t, "queued bytes", m.memory.queued.Load(), 30)

		close(diskReady)
		synctest.Wait()
		r.start([]core.Write{write(1, 6)}, false)
		synctest.Wait()
		check(t, "writes afterward", list(fast, slow), "[2 5 6] [1 3 4]")
		check(t, "queued bytes afterward", m.memory.queued.Load(), 0)
	})
}
