package journal

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/datadir"
	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/vfs"
	"trine/internal/journal/wal"
	"trine/internal/journal/writer"
)

var writePaths = []core.Flush{journaltest.Synced, journaltest.Unsynced}

// fixture is a small journal on a traced disk in memory, with a model of each stream that it has written.
type fixture struct {
	*testing.T
	opt    Options
	mem    *vfs.MemFS
	fs     *tracedFS
	j      *Journal
	report *core.DiskReport
	now    core.Stamp

	models    map[core.StreamID]*modelStream
	uncertain []core.Write // the writes of a call that stopped the journal
	failures  []error      // from Options.Failed
	damaged   []core.StreamID
	began     []string
	unchecked bool // the test overlaps operations or builds an invalid state, so only verify checks the invariants
}

func newFixture(t *testing.T, configure ...func(*Options)) *fixture {
	t.Helper()
	f := &fixture{T: t, opt: tiny(), mem: vfs.NewMemFS(), now: 1e9, models: map[core.StreamID]*modelStream{}}
	f.opt.Failed = func(err error) { f.failures = append(f.failures, err) }
	f.opt.Damaged = func(id core.StreamID, _ error) { f.damaged = append(f.damaged, id) }
	f.opt.Began = func(id core.StreamID, start core.Offset) {
		f.began = append(f.began, fmt.Sprintf("%d@%d", id, start))
		f.model(id).start = max(f.model(id).start, start)
	}
	for _, c := range configure {
		c(&f.opt)
	}
	f.start()
	return f
}

// largeFiles keeps everything that a test writes in one file of the log, and in one segment for each stream.
func largeFiles(o *Options) { o.LogBytes, o.SegmentBytes = 1<<30, 1<<30 }

func (f *fixture) ok(err error) {
	if err != nil {
		f.Helper()
		f.Fatal(err)
	}
}

type shutdown string

const (
	closed   shutdown = "closed"
	killed   shutdown = "killed"
	powerCut shutdown = "power cut"
)

func (f *fixture) stop(how shutdown) {
	f.Helper()
	if how == closed {
		f.ok(f.j.Close())
	}
	if how == powerCut {
		f.mem = f.mem.Crash(1, 0)
	} else {
		f.mem = f.mem.Kill()
	}
}

// start opens the disk. The models drop what a restart may lose.
func (f *fixture) start() {
	f.Helper()
	f.fs = newTracedFS(f.mem)
	f.j, f.report = open(f.T, f.fs, f.opt)
	for _, r := range f.report.Streams {
		m := f.model(r.Stream)
		m.fill, m.cp, m.cps, m.start = nil, r.Checkpoint, nil, r.Start
		m.apply(&core.Write{Cut: lastIndex(&r) + 1})
		m.last, m.floor = lastIndex(&r), 0
	}
}

func (f *fixture) restart(how shutdown) {
	f.Helper()
	f.stop(how)
	f.start()
}

func lastIndex(r *core.Recovered) core.Index {
	if r.Checkpoint != nil {
		return r.Checkpoint.Index + core.Index(len(r.Tail))
	}
	return core.Index(len(r.Tail))
}

func recoveredStream(report *core.DiskReport, id core.StreamID) *core.Recovered {
	if i := slices.IndexFunc(report.Streams, func(r core.Recovered) bool { return r.Stream == id }); i >= 0 {
		return &report.Streams[i]
	}
	return nil
}

// afterPowerCut returns what a start would recover of a stream if the power failed now.
func (f *fixture) afterPowerCut(id core.StreamID) *core.Recovered {
	_, report := open(f.T, f.mem.Crashed(1, 0), tiny())
	return cmp.Or(recoveredStream(report, id), &core.Recovered{})
}

func (f *fixture) model(id core.StreamID) *modelStream {
	if f.models[id] == nil {
		f.models[id] = &modelStream{id: id}
	}
	return f.models[id]
}

// submit passes writes to the method for the path of the first one. Their IDs are their positions.
func (f *fixture) submit(ws ...core.Write) ([]writer.Rejection, error) {
	for i := range ws {
		ws[i].ID = uint64(i)
	}
	call := f.j.WriteLazy
	if ws[0].Aside {
		call = f.j.WriteFill
	} else if ws[0].Road == journaltest.Synced {
		call = f.j.WriteEach
	}
	refused, err := call(ws)
	f.check()
	if err != nil {
		f.uncertain = append(f.uncertain, ws...)
		return refused, err
	}
	for i := range ws {
		if !slices.ContainsFunc(refused, func(r writer.Rejection) bool { return r.ID == ws[i].ID }) {
			f.model(ws[i].Stream).apply(&ws[i])
		}
	}
	return refused, nil
}

// try is like submit, but returns the first refusal as the error.
func (f *fixture) try(ws ...core.Write) error {
	refused, err := f.submit(ws...)
	if err == nil && len(refused) > 0 {
		return refused[0].Err
	}
	return err
}

func (f *fixture) write(ws ...core.Write) {
	if err := f.try(ws...); err != nil {
		f.Helper()
		f.Fatalf("write %s: %v", writesText(ws), err)
	}
}

// appending returns a write of a stream's next entries, with frames of the given sizes.
func (f *fixture) appending(id core.StreamID, road core.Flush, sizes ...int) core.Write {
	w := core.Write{Stream: id, Road: road}
	for i, size := range sizes {
		w.Entries = append(w.Entries, journaltest.SizedEntry(f.model(id).last+core.Index(i+1), size, f.now))
	}
	return w
}

// append writes each entry in a call of its own.
func (f *fixture) append(id core.StreamID, road core.Flush, sizes ...int) {
	f.Helper()
	for _, size := range sizes {
		f.write(f.appending(id, road, size))
	}
}

// put appends a record. The model then lets compaction remove the earlier records with its key.
func (f *fixture) put(id core.StreamID, road core.Flush, key, value string) {
	f.Helper()
	m := f.model(id)
	m.entries = slices.DeleteFunc(slices.Clone(m.entries), func(e core.Entry) bool {
		superseded := strings.Contains(string(e.Data[format.BatchHeaderBytes:]), key)
		if superseded {
			m.spare = append(m.spare, e)
		}
		return superseded
	})
	f.write(core.Write{Stream: id, Road: road, Entries: []core.Entry{journaltest.RecordsEntry(m.last+1, m.next, f.now, [2]string{key, value})}})
}

// checkpoint stores a checkpoint at once. This closes the stream's open segment.
func (f *fixture) checkpoint(id core.StreamID, at core.Index) {
	f.Helper()
	f.write(core.Write{Stream: id, Road: journaltest.Synced, Checkpoint: journaltest.CheckpointAt(at)})
}

func (f *fixture) keep(id core.StreamID, rules core.Keep) {
	f.Helper()
	f.write(core.Write{Stream: id, Road: journaltest.Synced, Keep: &rules})
}

func (f *fixture) clean(elapsed core.Stamp) {
	f.Helper()
	f.now += elapsed
	f.ok(f.j.Clean(f.now, 0))
	f.check()
}

// endLog begins a new file of the log, and makes the earlier ones due for recycling.
func (f *fixture) endLog() {
	f.Helper()
	f.ok(f.j.pipeline.RotateLog())
	f.j.cleaner.Recycler.ScheduleLogs(f.j.log.Files.Current() - 1)
}

// recycleLog moves everything in the log to packs and segments.
func (f *fixture) recycleLog() {
	f.Helper()
	f.endLog()
	for f.did(f.j.cleaner.Recycler.Recycle()) {
	}
	f.j.files.RemoveObsolete()
}

func (f *fixture) did(did bool, err error) bool {
	f.Helper()
	f.ok(err)
	f.check()
	return did
}

// logged returns the kinds of the frames that fn writes to the log, separately for each write.
func (f *fixture) logged(fn func()) (writes [][]uint8) {
	for _, c := range f.fs.trace(fn, "write wal") {
		b := f.read(c.name)
		w, ok := wal.ParseWriteHeader(b, c.pos, 0)
		if !ok {
			continue
		}
		var kinds []uint8
		for b = b[c.pos+wal.WriteHeaderBytes:][:w.Payload]; len(b) > 0; {
			h, _, err := format.ParseFrame(b)
			f.ok(err)
			kinds, b = append(kinds, h.Kind), b[h.Size():]
		}
		writes = append(writes, kinds)
	}
	return writes
}

func (f *fixture) files(ext string) []string {
	return slices.DeleteFunc(f.mem.Names(), func(name string) bool { return !strings.HasSuffix(name, ext) })
}

func (f *fixture) read(name string) []byte {
	b, err := vfs.ReadFile(f.mem, name, 1<<30)
	f.ok(err)
	return b
}

// overwrite changes a file permanently, without the journal's knowledge.
func (f *fixture) overwrite(name string, pos int64, b []byte) {
	file, err := f.mem.Open(name)
	f.ok(err)
	_, err = file.WriteAt(b, pos)
	f.ok(cmp.Or(err, file.Sync()))
}

// corrupt inverts bit 2 of the bytes at the given positions.
func (f *fixture) corrupt(name string, positions ...int64) {
	for _, pos := range positions {
		f.ok(vfs.NewFaultFS(f.mem).FlipAtRest(name, pos, 2))
	}
}

// damageText returns the beginning of the report about a corrupt place.
func damageText(name string, pos int64, cause string) string {
	return fmt.Sprintf("read %q: corrupt data at byte offset %d: %s", name, pos, cause)
}

func indexesOf(es []core.Entry) (indexes []core.Index) {
	for i := range es {
		indexes = append(indexes, es[i].Index)
	}
	return indexes
}

// indexes returns all entries of a stream that can be loaded.
func (f *fixture) indexes(id core.StreamID) []core.Index {
	f.Helper()
	es, err := loadAll(f.j, id)
	f.ok(err)
	return indexesOf(es)
}

// layout describes where a stream's entries are, as in "segment 1-8, log 9-9".
func (f *fixture) layout(id core.StreamID) string {
	return journaltest.PartsText(f.j.index.GetLocked(id).Parts)
}

// verify checks the invariants, and compares the journal and its recovery with the models.
func (f *fixture) verify() {
	f.Helper()
	f.checkInvariants()
	f.checkContents()
	f.checkRecovery(f.mem.Clone(), false)
	f.checkRecovery(f.mem.Crashed(1, 0), true)
}

func (f *fixture) checkContents() {
	f.Helper()
	present := 0
	for id, m := range f.models {
		if !m.there {
			_, err := f.j.Load(core.Load{Stream: id})
			if s := f.j.index.GetLocked(id); s != nil && !s.Stored { // a refused write has mentioned it
				continue
			}
			expectError(f, "load of a removed stream", err, "not found")
			continue
		}
		present++
		if err := m.checkEntries(f.j, nil, m.cpIndex(), m.last); err != nil || f.j.index.GetLocked(id).Last != m.last {
			f.Fatalf("stream %d, with the last index %d: %v%s", id, m.last, err, dump(f.j))
		}
	}
	expect(f, "number of streams", f.j.Stats().Streams, present)
}

// checkRecovery opens a copy of the disk. It must have all completed writes, and may have a prefix of the uncertain ones.
func (f *fixture) checkRecovery(disk *vfs.MemFS, power bool) {
	f.Helper()
	j, report := open(f.T, disk, tiny())
	for _, id := range slices.Sorted(maps.Keys(f.models)) {
		m, r := f.models[id].clone(), recoveredStream(report, id)
		if r != nil && slices.Contains(f.damaged, id) {
			r.Damage = ""
		}
		err := m.check(j, r, power)
		if err == nil && m.there && len(f.uncertain) == 0 {
			if kept := f.j.index.GetLocked(id); r.Road != kept.Path || !reflect.DeepEqual(j.index.GetLocked(id).Retention, kept.Retention) {
				err = fmt.Errorf("write path %d and rules %v were recovered", r.Road, j.index.GetLocked(id).Retention)
			}
		}
		for _, w := range f.uncertain {
			if err != nil && w.Stream == id {
				if w.Road == journaltest.Unsynced && m.between(j, r, power, &w) {
					err = nil
					break
				}
				m.apply(&w)
				err = m.check(j, r, power)
			}
		}
		if err != nil {
			f.Fatalf("recovery of stream %d (power cut: %t): %v\nbefore:%s\nafter:%s", id, power, err, dump(f.j), dump(j))
		}
	}
	if !power && len(f.failures) == 0 && len(report.Damage) > len(f.report.Damage) {
		f.Fatalf("recovery reports %q", report.Damage)
	}
}

// configureCleaner replaces the cleaner with one that has other options.
func (f *fixture) configureCleaner(change func(*Options)) {
	opt, old := f.opt, f.j.cleaner.Recycler
	opt.setDefaults()
	change(&opt)
	f.j.cleaner = f.j.newCleaner(&opt)
	f.j.cleaner.Recycler.Resume(old.Packs(), old.Covered())
	f.j.cleaner.Collector.Resume(false)
}

// suspendFlushes lets other flushes overtake those that a hook is delaying. No other call may be active.
func suspendFlushes(j *Journal) (resume func()) {
	var all []func()
	for file := range j.files.Snapshot().Open {
		all = append(all, datadir.SuspendFlushes(file))
	}
	return func() {
		for _, resume := range all {
			resume()
		}
	}
}

// reopenSegments makes the next use of each open segment open its file again.
func reopenSegments(j *Journal) {
	j.index.Lock()
	defer j.index.Unlock()
	for s := range j.index.AllLocked() {
		if p := s.OpenSegment(false); p != nil {
			j.files.Invalidate(format.FileID{Kind: format.InSegment, Number: p.File})
		}
	}
}
