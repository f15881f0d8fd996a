package recovery

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"trine/internal/core"
	"trine/internal/journal/commit"
	"trine/internal/journal/datadir"
	"trine/internal/journal/filecache"
	"trine/internal/journal/flusher"
	"trine/internal/journal/format"
	"trine/internal/journal/identity"
	"trine/internal/journal/index"
	"trine/internal/journal/pack"
	"trine/internal/journal/reader"
	"trine/internal/journal/segment"
	"trine/internal/journal/vfs"
	"trine/internal/journal/wal"
)

// Target has the new, unused components whose state Run restores.
type Target struct {
	Dir      *datadir.Dir
	Identity *identity.Store
	Log      *wal.Log
	Files    *filecache.Cache
	Index    *index.Index
	Pipeline *commit.Pipeline
	Flusher  *flusher.Flusher
	Reader   *reader.Reader
}

// Config has the settings for Run.
type Config struct {
	FlushesAtOnce int                       // limit for parallel flushes
	MemoryBytes   int64                     // memory limit of the process, or 0 if it is unknown
	Spill         func(data [][]byte) error // if not nil, moves recovered entries to a file, like vfs.Spill
}

// Result is what recovery has found.
type Result struct {
	Streams []core.Recovered
	Packs   []*pack.Pack // oldest first
	Covered uint64       // the last generation of the log that the packs cover

	Incomplete bool // corruption may have removed whole streams
}

// recovery is the state of one call of Run.
type recovery struct {
	Target
	cfg     Config
	store   *pack.Store
	logPath string

	report   core.DiskReport
	logState wal.State
	packs    []*pack.Pack
	covered  uint64

	coverageUnknown bool                    // a corrupt pack does not say which files of the log it covers
	unattributed    *format.CorruptionError // flushed bytes are missing, and may belong to any stream
	unconfirmed     bool                    // no write records where the log ends

	tails       []fileTail      // of the logs, and then of the open segments
	leftovers   []string        // files that were never finished
	ends        []segmentEnd    // open segments that cannot be continued
	interrupted []core.StreamID // streams whose catch-up was interrupted
	notIdle     []core.StreamID // streams with entries after their idle mark
	corrupt     []*index.Stream
	frames      segment.Scanner
	spiller     tailSpiller
}

// Run restores the components from the directory, and makes them writable. Nothing else may use them until it returns.
func Run(t Target, cfg Config) (*Result, error) {
	rc := &recovery{Target: t, cfg: cfg, store: pack.NewStore(t.Dir, t.Files), logPath: path.Join(t.Dir.Path, vfs.LogDir),
		report: t.Identity.Report(), spiller: tailSpiller{dir: t.Dir, cfg: cfg}}
	if err := rc.scan(); err != nil {
		if errors.Is(err, syscall.EIO) && rc.report.SameBoot { // ext4 can refuse to read the blocks of a failed flush
			return nil, fmt.Errorf("%w; check the disk, and mount the volume again", err)
		}
		return nil, err
	}
	if err := rc.persist(); err != nil {
		return nil, err
	}
	if err := rc.open(); err != nil {
		return nil, err
	}
	return &Result{Streams: rc.report.Streams, Packs: rc.packs, Covered: rc.covered, Incomplete: rc.unattributed != nil}, nil
}

// scan reads the packs' directories, the log after the last pack, and the unflushed ends of open segments.
func (rc *recovery) scan() error {
	covered, err := rc.readPacks()
	if err != nil {
		return err
	}
	rc.covered = covered
	if err := rc.readLogs(covered); err != nil {
		return err
	}
	for _, id := range rc.Index.IDsLocked() {
		s := rc.Index.GetLocked(id)
		if !s.Stored || s.Removed {
			continue
		}
		if s.Corruption == "" && rc.unattributed != nil {
			s.Corruption = rc.unattributed.Error()
		}
		if err := rc.openSegments(s); err != nil {
			return err
		}
		rc.checkPackSizes(s)
		rc.checkSpans(s)
		r, err := rc.recoverStream(s)
		if err != nil {
			return err
		}
		rc.report.Streams = append(rc.report.Streams, r)
		if s.Corruption != "" {
			s.CorruptInPlace = false // recovery drops corrupt entries
			rc.corrupt = append(rc.corrupt, s)
		}
	}
	return nil
}

// open makes the journal writable.
func (rc *recovery) open() error {
	rc.Log.Resume(rc.logState, rc.unconfirmed)
	if err := rc.removeOrphans(); err != nil {
		return err
	}
	if len(rc.ends) > 0 && rc.Identity.Report().Owes { // once a segment is closed, mayBeTruncated depends on the file run
		if err := rc.Identity.SaveRun(false); err != nil {
			return err
		}
	}
	rc.Index.EndRecovery(rc.logState.Seq)
	return rc.recordFindings()
}

// removeOrphans removes the segments that no stream refers to. It keeps them if anything is corrupt, because a manual
// repair may need them.
func (rc *recovery) removeOrphans() error {
	keepAll := rc.unattributed != nil
	used := map[uint64]bool{}
	for s := range rc.Index.AllLocked() {
		for _, ps := range [][]format.Part{s.Parts, s.CatchUp} {
			for _, n := range format.SegmentNumbers(ps) {
				used[n] = true
			}
		}
		if s.Corruption != "" {
			keepAll = true
		}
	}
	dir := path.Join(rc.Dir.Path, vfs.SegmentDir)
	names, err := rc.Dir.List(dir)
	if err != nil {
		return fmt.Errorf("open journal %q: %w", rc.Dir.Path, err)
	}
	for _, n := range names {
		if strings.HasSuffix(n, format.TempSuffix) {
			rc.Dir.Remove(path.Join(dir, n))
		}
		number, err := strconv.ParseUint(strings.TrimSuffix(n, ".seg"), 16, 64)
		if err != nil {
			continue
		}
		rc.Files.ReserveNumber(number)
		if !used[number] && !keepAll {
			rc.Dir.Remove(path.Join(dir, n))
		}
	}
	return nil
}

// recordFindings logs the closed segments, the interrupted catch-ups, the disproved idle marks, and the corruption, which
// must outlast the file in which it was found.
func (rc *recovery) recordFindings() error {
	if len(rc.corrupt)+len(rc.ends)+len(rc.interrupted)+len(rc.notIdle) == 0 {
		return nil
	}
	batch := rc.Pipeline.Acquire()
	defer rc.Pipeline.Release()
	for i := range rc.ends {
		e := &rc.ends[i]
		batch.Add(format.Header{Stream: e.stream, Kind: format.NoteFlushed}, format.FlushedNote(&e.p, false))
		// The note describes the whole segment. Applying it must not restore what DropAfterCorruption has removed.
		s := rc.Index.GetLocked(e.stream)
		defer func(parts []format.Part, last core.Index) { s.Parts, s.Last = parts, last }(slices.Clone(s.Parts), s.Last)
	}
	for _, id := range rc.interrupted {
		batch.Add(format.Header{Stream: id, Kind: format.NoteDropCatchUp}, nil)
	}
	for _, id := range rc.notIdle {
		batch.Add(format.Header{Stream: id, Kind: format.NoteWritePath, Count: int32(core.FlushLazy)}, nil)
	}
	for _, s := range rc.corrupt {
		batch.Add(format.Header{Stream: s.ID, Kind: format.NoteCorruption}, []byte(s.Corruption))
		s.NeedsTruncate = true
	}
	err := rc.Pipeline.Commit(batch)
	if core.KindOf(err) == core.Full {
		return nil // it will be found again
	}
	return err
}

// markCorrupt records that streams have lost flushed bytes.
func (rc *recovery) markCorrupt(d *format.CorruptionError, ids ...core.StreamID) {
	for _, id := range ids {
		s := rc.Index.GetOrCreateLocked(id)
		s.Stored = true
		if s.Corruption == "" {
			s.Corruption = d.Error()
		}
	}
}

// markAllCorrupt records a loss that cannot be attributed to particular streams.
func (rc *recovery) markAllCorrupt(d *format.CorruptionError) {
	rc.Dir.WarnCorrupt(d)
	if rc.unattributed == nil {
		rc.unattributed = d
	}
}
