package journal

import (
	"errors"
	"fmt"
	"slices"
	"syscall"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/cleaner"
	"trine/internal/journal/vfs"
	"trine/internal/journal/writer"
)

// busy writes to one stream of either write path, cleans and closes, until the journal takes
// nothing more. It gives how many entries of each were acknowledged.
func busy(j *Journal) (synced, unsynced core.Index) {
	write := func(call func([]core.Write) ([]writer.Rejection, error), road core.Flush, s core.StreamID, n *core.Index) {
		w := core.Write{ID: 1, Stream: s, Road: road,
			Entries: []core.Entry{batchEntry(*n+1, core.Offset(*n), 1, 1, 300)}}
		if c := *n; c%16 == 15 { // what is below goes, and its files with it
			w.Checkpoint = &core.Checkpoint{Index: c, Epoch: 1, Gen: 1, Next: core.Offset(c), Start: core.Offset(c)}
			w.Trim = core.Offset(c)
		}
		if refused, err := call([]core.Write{w}); err == nil && len(refused) == 0 {
			*n++
		}
	}
	for i := range 120 {
		write(j.WriteEach, core.FlushEach, 1, &synced)
		write(j.WriteLazy, core.FlushLazy, 2, &unsynced)
		if i%8 == 7 {
			j.Clean(core.Stamp(i)*cleaner.RoundMs, 0)
			j.RecordFlush()
		}
	}
	j.Close()
	return synced, unsynced
}

func TestNoDiskErrorLosesAcknowledgedEntries(t *testing.T) {
	fired := map[vfs.Op]int{}
	for _, op := range []vfs.Op{vfs.OpWrite, vfs.OpSync, vfs.OpSyncDir, vfs.OpCreate, vfs.OpOpen, vfs.OpRename, vfs.OpRemove, vfs.OpTruncate} {
		for _, errno := range []syscall.Errno{syscall.ENOSPC, syscall.EDQUOT, syscall.EIO, syscall.EROFS} {
			for _, after := range []int{0, 1, 2, 5, 9, 14, 30} {
				name := fmt.Sprintf("%v %v after %d", op, errno, after)
				mem := vfs.NewMemFS()
				fs := vfs.NewFaultFS(mem)
				var told error
				opt := tiny()
				opt.Failed = func(err error) { told = err }
				j, _ := open(t, fs, opt)
				fs.Inject(vfs.Fault{Op: op, After: after, Times: 1, Err: errno, Torn: 30, Drop: true})
				if op == vfs.OpTruncate { // it follows a write that found no room
					fs.Inject(vfs.Fault{Op: vfs.OpWrite, After: 5, Times: 40, Err: syscall.ENOSPC, Torn: 70})
				}
				synced, unsynced := busy(j)
				hit := slices.ContainsFunc(fs.Counts(), func(f vfs.Fired) bool {
					return f.Kind == fmt.Sprintf("%v: %v", op, errno)
				})
				flush := op == vfs.OpSync || op == vfs.OpSyncDir
				if hit {
					fired[op]++
				}
				if hit && op != vfs.OpOpen && (flush || errno != syscall.ENOSPC && errno != syscall.EDQUOT) &&
					!errors.Is(told, errno) {
					t.Errorf("%s: the journal goes on: %v", name, told)
				}
				if !flush && errno == syscall.ENOSPC && told != nil && op != vfs.OpOpen {
					t.Errorf("%s: a full disk ends the journal: %v", name, told)
				}
				for _, cut := range []bool{false, true} {
					disk := mem.Kill().Clone()
					if cut {
						disk = mem.Crashed(uint64(after), 50)
					}
					j, rep := open(t, disk, tiny())
					for _, s := range rep.Streams {
						want, has := map[core.StreamID]core.Index{1: synced, 2: unsynced}[s.Stream], core.Index(len(s.Tail))
						if s.Checkpoint != nil {
							has += s.Checkpoint.Index
						}
						if s.Stream == 2 && (cut || flush) {
							continue // it need not outlive that
						}
						if s.Damage != "" || has < want {
							t.Errorf("%s, power cut %v: stream %d has %d of %d entries, %q", name, cut, s.Stream,
								has, want, s.Damage)
						}
					}
					j.Close()
				}
			}
		}
	}
	for _, op := range []vfs.Op{vfs.OpWrite, vfs.OpSync, vfs.OpSyncDir, vfs.OpCreate, vfs.OpRename, vfs.OpRemove, vfs.OpTruncate} {
		if fired[op] == 0 {
			t.Errorf("no fault of %v fired", op)
		}
	}
}

func TestAJournalEndsWhereItsFilesAreGone(t *testing.T) {
	for name, harm := range map[string]func(fs vfs.FS) error{
		"the log removed":     func(fs vfs.FS) error { return fs.Remove("d/wal/00000000.wal") },
		"the log replaced":    func(fs vfs.FS) error { return vfs.WriteFile(fs, "d/wal", "d/wal/00000000.wal", []byte("x")) },
		"an unsynced segment": func(fs vfs.FS) error { return fs.Remove("d/seg/0000000000000001.seg") },
	} {
		t.Run(name, func(t *testing.T) {
			fs := vfs.NewMemFS()
			j, _ := open(t, fs, tiny())
			r, err := j.WriteLazy(lazily(2, batchEntry(1, 0, 1, 1, 50)))
			must(t, r, err)
			if err := j.Clean(1, 0); err != nil {
				t.Fatal(err)
			}
			if err := harm(fs); err != nil {
				t.Fatal(err)
			}
			if err := j.Clean(2, 0); err == nil {
				t.Fatal("the cleaner sees nothing")
			}
			if _, err := j.WriteEach(each(1, batchEntry(1, 0, 1, 1, 50))); err == nil {
				t.Fatal("it takes entries that nobody will find")
			}
		})
	}
}
