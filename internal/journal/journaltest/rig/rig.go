package rig

import (
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/cleaner/rewrite"
	"trine/internal/journal/commit"
	"trine/internal/journal/datadir"
	"trine/internal/journal/filecache"
	"trine/internal/journal/flusher"
	"trine/internal/journal/identity"
	"trine/internal/journal/index"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/reader"
	"trine/internal/journal/recovery"
	"trine/internal/journal/vfs"
	"trine/internal/journal/wal"
	"trine/internal/journal/writer"
)

// LargeBytes is the size from which a rig's writers treat an entry as large.
const LargeBytes = 8 << 10

// Rig has the components up to the writers. Its methods stop the test if they fail.
type Rig struct {
	recovery.Target
	Writers   *writer.Set
	Rewriter  *rewrite.Rewriter
	Disk      *vfs.MemFS
	Faults    *vfs.FaultFS // between Dir and Disk
	Recovered *recovery.Result

	t *testing.T
}

// New returns the components for an empty directory.
func New(t *testing.T) *Rig { return open(t, vfs.NewMemFS()) }

// AfterPowerFailure returns new components, recovered from a copy of the flushed data.
func (r *Rig) AfterPowerFailure() *Rig { return open(r.t, r.Disk.Crashed(1, 0)) }

func open(t *testing.T, disk *vfs.MemFS) *Rig {
	r := &Rig{t: t, Disk: disk, Faults: vfs.NewFaultFS(disk)}
	r.Dir = datadir.New(r.Faults, "d", 1, nil)
	_, err := r.Dir.Acquire()
	r.Must(err)
	r.Identity, err = identity.Open(r.Dir, identity.Config{NewDiskID: func() core.DiskID { return 7 }})
	r.Must(err)
	r.Log = wal.New(r.Dir, "d/wal", r.Dir.ID, 1<<20, 0)
	r.Files = filecache.New(r.Dir, &r.Log.Files, filecache.Config{FilesMax: 2})
	r.Index = index.New(r.Files, index.Config{SegmentBytes: 1 << 20, Warn: r.Dir.Warn})
	r.Pipeline = commit.New(r.Dir, r.Log, r.Files, r.Index)
	r.Flusher = flusher.New(r.Dir, r.Files, r.Index, r.Pipeline)
	r.Reader = reader.New(r.Dir, r.Files, r.Index)
	r.Writers = writer.NewSet(r.Dir, r.Files, r.Index, r.Pipeline, r.Flusher,
		writer.Config{LargeBytes: LargeBytes, BaseOffset: r.Reader.BaseOffset})
	r.Rewriter = rewrite.New(r.Dir, r.Files, r.Index, r.Pipeline, r.Reader, rewrite.Config{LargeBytes: LargeBytes})
	r.Recovered, err = recovery.Run(r.Target, recovery.Config{})
	r.Must(err)
	return r
}

// Clock treats the time of a cleaner's pass as the cluster time.
func Clock(now core.Stamp) core.Now { return core.Now{Wall: now} }

// Must requires that err is nil.
func (r *Rig) Must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// Did returns the result of a step of background work, which must have succeeded.
func (r *Rig) Did(did bool, err error) bool {
	r.t.Helper()
	r.Must(err)
	return did
}

// Write performs a write on the path that it specifies.
func (r *Rig) Write(w core.Write) {
	r.t.Helper()
	rejected, err := r.Writers.NewLarge().Write([]core.Write{w})
	r.Must(err)
	for _, rejection := range rejected {
		r.Must(rejection.Err)
	}
}

// AddSegment appends a closed segment to a stream, with a checkpoint at its end. Each entry must have one offset.
func (r *Rig) AddSegment(id core.StreamID, entries ...core.Entry) {
	r.t.Helper()
	r.Write(core.Write{Stream: id, Road: core.FlushLazy, Entries: entries})
	r.Write(core.Write{Stream: id, Road: core.FlushEach, Checkpoint: journaltest.CheckpointAt(entries[len(entries)-1].Index)})
}

// Layout describes the parts of a stream, as in "segment 1-8, log 9-9".
func (r *Rig) Layout(id core.StreamID) string {
	return journaltest.PartsText(r.Index.GetLocked(id).Parts)
}

// Indexes returns the indexes of the entries that a load of a whole stream returns.
func (r *Rig) Indexes(id core.StreamID) (indexes []core.Index) {
	r.t.Helper()
	entries, err := r.Reader.Load(core.Load{Stream: id, ByIndex: true, BytesMax: 1 << 20})
	r.Must(err)
	for _, e := range entries {
		indexes = append(indexes, e.Index)
	}
	return indexes
}

// Exists reports whether the disk has a file.
func (r *Rig) Exists(name string) bool { return slices.Contains(r.Disk.Names(), name) }
