package node

import (
	"runtime"
	"testing"
	"weak"

	"trine/internal/core"
)

func TestFinishedLoadDoesNotKeepItsResultInMemory(t *testing.T) {
	l := newLoads(&Node{}, struct{ store }{})
	l.load = func(core.Load) ([]core.Entry, error) {
		runtime.Goexit() // there is no loop to receive the result
		return nil, nil
	}
	result := new([1 << 20]byte)
	kept := weak.Make(result)
	l.submit([]core.Load{{Compute: func() { result[0]++ }}})
	l.n.diskWait.Add(1)
	go l.run()
	l.n.diskWait.Wait()
	eventually(t, "the result is collected", func() bool {
		runtime.GC()
		return kept.Value() == nil
	})
	runtime.KeepAlive(l)
}
