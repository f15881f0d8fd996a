package journal

import (
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/vfs"
	"trine/internal/journal/writer"
)

// numbered returns the entry with the given index that the tests of this file write.
func numbered(i core.Index, size int) core.Entry { return batchEntry(i, core.Offset(i-1), 1, 1, size) }

type writeFunc interface {
	Write([]core.Write) ([]writer.Rejection, error)
}

// blockedWrite starts a write and returns once it is blocked in its first call of op on a segment. The returned
// function lets it finish.
func blockedWrite(t *testing.T, fs *vfs.FaultFS, op vfs.Op, w writeFunc, ws []core.Write) (finish func()) {
	blocked, resume := make(chan struct{}), make(chan struct{})
	fs.Inject(vfs.Fault{Op: op, Name: ".seg", Times: 1, Delay: func() { close(blocked); <-resume }})
	var writer sync.WaitGroup
	writer.Go(func() {
		if refused, err := w.Write(ws); err != nil || len(refused) > 0 {
			t.Errorf("blocked write: %v, refused %v", err, refused)
		}
	})
	<-blocked
	return func() { close(resume); writer.Wait() }
}

func TestSlowSegmentRollDelaysNoOtherStream(t *testing.T) {
	fs := vfs.NewFaultFS(vfs.NewMemFS())
	j, _ := open(t, fs, tiny())
	slow, other := j.NewLazyWriter(), j.NewLazyWriter()
	full := int(tiny().SegmentBytes)
	first := lazily(1, numbered(1, full))
	first[0].Checkpoint = &core.Checkpoint{Index: 1, Next: 1}
	refused, err := slow.Write(first)
	must(t, refused, err)
	finish := blockedWrite(t, fs, vfs.OpSync, slow, lazily(1, numbered(2, full)))
	resume := suspendFlushes(j) // the cleaner flushes the same segment

	for i := core.Index(1); i <= 3; i++ { // each write begins a segment
		ws := lazily(2, numbered(i, full))
		ws[0].Checkpoint = &core.Checkpoint{Index: i, Next: core.Offset(i)}
		refused, err = other.Write(ws)
		must(t, refused, err)
	}
	checkpoint := func(id core.StreamID) core.Index {
		j.index.Lock()
		defer j.index.Unlock()
		for j.index.GetLocked(id).Checkpoint.Index == 0 {
			j.index.Unlock()
			runtime.Gosched()
			j.index.Lock()
		}
		return j.index.GetLocked(id).Checkpoint.Index
	}
	cleaned := make(chan error)
	go func() { cleaned <- j.Clean(1, 0) }()
	if got := checkpoint(2); got != 3 {
		t.Errorf("checkpoint of the other stream = %d, want 3", got)
	}
	resume()
	finish()
	if err := <-cleaned; err != nil {
		t.Fatal(err)
	}
	if got := checkpoint(1); got != 1 {
		t.Errorf("checkpoint of the slow stream = %d, want 1", got)
	}
}

func TestConcurrentWritersRespectTheReserve(t *testing.T) {
	fs, opt := vfs.NewFaultFS(vfs.NewMemFS()), tiny()
	opt.ReserveBytes = 100_000
	j, _ := open(t, fs, opt)
	first, second := j.NewLazyWriter(), j.NewLazyWriter()
	fs.SetRoom(opt.ReserveBytes + 20_000)
	finish := blockedWrite(t, fs, vfs.OpWrite, first, lazily(1, numbered(1, 30_000)))
	refused, err := second.Write(lazily(2, numbered(1, 30_000)))
	if err != nil || len(refused) != 1 || core.KindOf(refused[0].Err) != core.Full {
		t.Errorf("write while the free space is taken: %v, refused %v", err, refused)
	}
	finish()
	fs.SetRoom(opt.ReserveBytes + 20_000)
	refused, err = second.Write(lazily(2, numbered(1, 30_000)))
	must(t, refused, err)
}

func TestLargeWriteToFullDiskLeavesNothing(t *testing.T) {
	sizes := []int{100, format.LargeDataBytes + 1, format.LargeDataBytes / 2, 3 * format.LargeDataBytes, 100}
	for range 2 * writer.GatherBytes / format.LargeDataBytes {
		sizes = append(sizes, format.LargeDataBytes-format.BatchHeaderBytes)
	}
	var es []core.Entry
	for i, size := range sizes {
		es = append(es, numbered(core.Index(i+1), size))
	}
	for _, room := range []int64{2 * format.LargeDataBytes, 4 * format.LargeDataBytes, 11 * format.LargeDataBytes} {
		mem := vfs.NewMemFS()
		fs := vfs.NewFaultFS(mem)
		j, _ := open(t, fs, tiny())
		fs.SetRoom(room)
		if refused, err := j.WriteLazy(lazily(1, es...)); err != nil || len(refused) != 1 {
			t.Fatalf("room %d: %v, refused %v", room, err, refused)
		}
		checkRecovered(t, mem.Clone(), nil)
		fs.SetRoom(-1)
		refused, err := j.WriteLazy(lazily(1, es...))
		must(t, refused, err)
		checkRecovered(t, mem.Clone(), es)
		if kept := j.unsynced.SegmentBuffer(); kept > 2*writer.GatherBytes {
			t.Errorf("the writer keeps %d bytes", kept)
		}
	}
}

func checkRecovered(t *testing.T, fs vfs.FS, want []core.Entry) {
	t.Helper()
	j, _ := open(t, fs, tiny())
	got, err := loadAll(j, 1)
	if err != nil || len(got) != len(want) {
		t.Fatalf("recovered %d entries, want %d: %v", len(got), len(want), err)
	}
	for i := range got {
		if !journaltest.SameEntry(&got[i], &want[i]) {
			t.Fatalf("recovered %s, want %s", journaltest.EntryText(&got[i]), journaltest.EntryText(&want[i]))
		}
	}
}

// TestRecoveryWithConcurrentWriters copies the disk while four writers and the cleaner run. A killed process must
// keep every completed write, and a power failure everything up to the last completed synced write.
func TestRecoveryWithConcurrentWriters(t *testing.T) {
	const streams, writes, size = 4, 150, 700
	type crash struct {
		fs    *vfs.MemFS
		least [streams]int64
	}
	var (
		mem             = vfs.NewMemFS()
		j, _            = open(t, mem, tiny())
		written, synced [streams]atomic.Int64
		mu              sync.Mutex // for WriteEach, Clean and crashes
		crashes         []crash
		writers         sync.WaitGroup
	)
	cleanAndCrash := func(seed uint64) error {
		mu.Lock()
		defer mu.Unlock()
		var killed, cut crash
		for s := range streams {
			killed.least[s], cut.least[s] = written[s].Load(), synced[s].Load()
		}
		killed.fs, cut.fs = mem.Clone(), mem.Crashed(seed, int(seed*37%101))
		crashes = append(crashes, killed, cut)
		return j.Clean(core.Stamp(seed), 0)
	}
	write := func(w *writer.Unsynced, s int, i core.Index) error {
		ws, call := lazily(core.StreamID(s+1), numbered(i, size)), w.Write
		if i%40 == 0 {
			mu.Lock()
			defer mu.Unlock()
			defer synced[s].Store(int64(i))
			ws[0].Road, call = core.FlushEach, j.WriteEach
		} else if i%7 == 0 {
			ws[0].Checkpoint = &core.Checkpoint{Index: i, Next: core.Offset(i)}
		}
		if refused, err := call(ws); err != nil || len(refused) > 0 {
			return fmt.Errorf("write %d: %v, refused %v", i, err, refused)
		}
		written[s].Store(int64(i))
		return nil
	}
	for s := range streams {
		writers.Go(func() {
			w := j.NewLazyWriter()
			for i := core.Index(1); i <= writes; i++ {
				err := write(w, s, i)
				if err == nil && i%25 == 0 {
					err = cleanAndCrash(uint64(s)*writes + uint64(i))
				}
				if err != nil {
					t.Errorf("stream %d: %v", s+1, err)
					return
				}
			}
		})
	}
	writers.Wait()
	for n, c := range crashes {
		j, _ := open(t, c.fs, tiny())
		for s, least := range c.least {
			id := core.StreamID(s + 1)
			if least == 0 && j.index.GetLocked(id) == nil {
				continue
			}
			got, err := loadAll(j, id)
			if err != nil || j.Damage(id) != "" || int64(len(got)) < least {
				t.Fatalf("crash %d, stream %d: %d entries, want %d or more: %v %s", n, id, len(got), least, err, j.Damage(id))
			}
			for i := range got {
				if want := numbered(core.Index(i+1), size); !journaltest.SameEntry(&got[i], &want) {
					t.Fatalf("crash %d, stream %d: got %s, want %s", n, id, journaltest.EntryText(&got[i]), journaltest.EntryText(&want))
				}
			}
		}
	}
}
