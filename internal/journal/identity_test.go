package journal

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/identity"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/vfs"
)

func withRuns(o *Options) { o.DrawRun = func() uint64 { return 0 } }

// identityText numbers the runs from 1.
func identityText(r *core.DiskReport) string {
	text := fmt.Sprintf("disk %d, node %d of %d, version %d, runs %d", r.Disk, r.Node, r.Cluster, r.Version, r.Runs.Last>>40)
	for _, run := range r.Runs.Tried {
		text += fmt.Sprint("+", run>>40)
	}
	if r.Anew {
		text += ", anew"
	}
	return text
}

func TestIdentityChangesAreDurableOrHaveNoEffect(t *testing.T) {
	f := newFixture(t, withRuns)
	stored := func() string {
		_, report := open(t, f.mem.Crashed(1, 0), tiny())
		return identityText(report)
	}
	expect(t, "new disk", identityText(f.report), "disk 7, node 0 of 0, version 1, runs 0+1")
	beginRun := func() error {
		runs, err := f.j.BeginRun()
		expect(t, "runs", runs, f.j.identity.Report().Runs)
		return err
	}
	for i, c := range []struct {
		change func() error
		file   string // that it writes
		kind   core.Kind
		want   string // "": as before
	}{
		{func() error { return f.j.Bind(5, 2) }, "disk", core.OK, "disk 7, node 2 of 5, version 1, runs 0+1"},
		{func() error { return f.j.Bind(5, 2) }, "", core.OK, ""},
		{func() error { return f.j.Bind(5, 3) }, "", core.Exist, ""},
		{func() error { return f.j.Bind(6, 2) }, "", core.Exist, ""},
		{func() error { return f.j.Rebind(4, 6) }, "", core.Conflict, ""},
		{func() error { return f.j.Rebind(5, 6) }, "disk", core.OK, "disk 7, node 2 of 6, version 1, runs 0+1"},
		{func() error { return f.j.Rebind(5, 6) }, "", core.OK, ""},
		{beginRun, "run", core.OK, "disk 7, node 2 of 6, version 1, runs 0+1+2"},
		{func() error { return f.j.ReplaceDiskID(8) }, "run", core.OK, "disk 8, node 2 of 6, version 2, runs 0, anew"},
		{func() error { return f.j.Mark(core.ClusterVersion) }, "disk", core.OK,
			fmt.Sprintf("disk 8, node 2 of 6, version %d, runs 0, anew", core.ClusterVersion)},
		{func() error { return f.j.Mark(core.ClusterVersion) }, "", core.OK, ""},
		{func() error { return f.j.Mark(3) }, "", core.OK, ""},
	} {
		what, before := fmt.Sprint("change ", i), stored()
		if c.file != "" {
			f.fs.fail(syscall.ENOSPC, "write "+c.file)
			expectError(t, what, c.change(), "no space")
			expect(t, what+" without space", stored(), before)
			f.fs.heal()
		}
		calls := f.fs.trace(func() { expect(t, what, core.KindOf(c.change()), c.kind) })
		if c.want == "" {
			c.want = before
			expect(t, what, calls, "[]")
		}
		expect(t, what, stored(), c.want)
	}
	f.restart(killed)
	f.ok(f.j.MarkRegistered())
	f.restart(killed)
	expect(t, "after the registration", identityText(f.report), fmt.Sprintf("disk 8, node 2 of 6, version %d, runs 1+2", core.ClusterVersion))
}

func TestFailedIdentityChangeIsNotStoredByTheNextOne(t *testing.T) {
	f := newFixture(t)
	f.ok(f.j.Bind(5, 2))
	f.fs.fail(syscall.ENOSPC, "write disk")
	expectError(t, "ReplaceDiskID", f.j.ReplaceDiskID(8), "no space")
	expectError(t, "Rebind", f.j.Rebind(5, 6), "no space")
	f.fs.heal()
	f.ok(f.j.Mark(2))
	f.restart(powerCut)
	expect(t, "identity", identityText(f.report), "disk 7, node 2 of 5, version 2, runs 0")
}

func TestRunsAreRememberedUntilTheClusterKnowsOne(t *testing.T) {
	f := newFixture(t, withRuns)
	for range core.TriedMost + 1 {
		f.restart(powerCut)
	}
	f.opt.DrawRun = nil
	f.restart(closed)
	expect(t, "runs", identityText(f.report), "disk 7, node 0 of 0, version 1, runs 0+1+2+3+4+5")
	if runs, err := f.j.BeginRun(); err != nil || runs.Now() != 5<<40 {
		t.Errorf("a journal that is only inspected begins the run %v: %v", runs, err)
	}
	f.ok(f.j.MarkRegistered())
	f.restart(powerCut)
	f.ok(f.j.MarkRegistered())
	expect(t, "calls without news", f.fs.trace(func() { f.ok(f.j.MarkRegistered()) }), "[]")
	f.restart(closed)
	expect(t, "runs", identityText(f.report), "disk 7, node 0 of 0, version 1, runs 5")
}

func TestUncleanShutdownIsReportedUntilTheClusterIsTold(t *testing.T) {
	f := newFixture(t)
	for i, c := range []struct {
		told                  bool
		how                   shutdown
		reboot                bool
		clean, sameBoot, owes bool
	}{
		{how: closed, clean: true, sameBoot: true},
		{how: killed, sameBoot: true, owes: true},
		{told: true, how: closed, reboot: true, clean: true},
		{how: powerCut, owes: true},
		{how: killed, sameBoot: true, owes: true},
		{how: closed, clean: true, sameBoot: true, owes: true},
		{told: true, how: closed, clean: true, sameBoot: true},
	} {
		if c.told {
			f.ok(f.j.MarkRegistered())
		}
		if f.stop(c.how); c.reboot {
			f.mem = f.mem.Crash(1, 0)
		}
		f.start()
		expect(t, fmt.Sprint("start ", i), fmt.Sprint(f.report.Clean, f.report.SameBoot, f.report.Owes), fmt.Sprint(c.clean, c.sameBoot, c.owes))
	}
}

func TestOneIntactCopyOfEachIdentityRecordSuffices(t *testing.T) {
	const mismatch, both = "checksum mismatch", "both copies of the record are corrupt"
	f := newFixture(t, withRuns)
	f.ok(f.j.MarkRegistered())
	f.stop(closed)
	intact := f.mem
	for _, c := range []struct {
		name    string
		corrupt []int64 // records, in the order of their reports
		size    int64
		want    string
	}{
		{"d/disk", []int64{0}, 0, "true false 1"},
		{"d/disk", []int64{512}, 0, "true false 1"},
		{"d/disk", []int64{512, 0}, 0, damageText("d/disk", 0, both)},
		{"d/run", []int64{0}, 0, "true false 1"},
		{"d/run", []int64{576}, 0, "true false 1"},
		{"d/run", []int64{512, 0}, 0, "false true 1"},
		{"d/run", []int64{576, 64}, 0, fmt.Sprint("true false ", ^core.DiskRun(0)>>40)},
		{"d/run", nil, 576, "true false 0"}, // as the first release wrote it
	} {
		f.mem = intact.Clone()
		var notes []string
		for _, pos := range c.corrupt {
			f.corrupt(c.name, pos+20)
			notes = append(notes, damageText(c.name, pos, mismatch))
		}
		if c.size > 0 {
			truncateTo(t, f.mem, c.name, c.size)
		}
		_, report, err := Open(f.mem, "d", tiny())
		if err != nil {
			expectError(t, c.name, err, c.want)
			continue
		}
		expect(t, fmt.Sprint(c.name, c.corrupt), fmt.Sprint(report.Clean, report.Owes, report.Runs.Last>>40), c.want)
		expect(t, "notes", report.Damage, notes)
	}

	f.mem = intact.Clone()
	truncateTo(t, f.mem, "d/disk", 575)
	f.start()
	expect(t, "notes", f.report.Damage, []string{damageText("d/disk", 512, "file is truncated")})
	for want, record := range map[string][]byte{both: journaltest.Sealed(64, "TRRN", int32(1)), "format version 0": journaltest.Sealed(64, "TRDK")} {
		f.mem = intact.Clone()
		f.overwrite("d/disk", 0, identity.SealRecord(record))
		_, _, err := Open(f.mem, "d", tiny())
		expectError(t, "invalid record", err, want)
	}
}

type longBootID struct{ vfs.FS }

func (longBootID) BootID() (string, error) { return strings.Repeat("b", 60), nil }

func TestLongBootIDIsRecognized(t *testing.T) {
	mem := vfs.NewMemFS()
	open(t, longBootID{mem}, tiny())
	_, report := open(t, longBootID{mem.Kill()}, tiny())
	expect(t, "same boot", report.SameBoot, true)
}

func TestNewDirectoryIsFlushedInItsParentIfThatIsPermitted(t *testing.T) {
	for cause, want := range map[error]string{syscall.EACCES: "", syscall.EIO: "create journal"} {
		fs := newTracedFS(vfs.NewMemFS())
		fs.fail(cause, "syncdir parent")
		_, _, err := Open(fs, "parent/d", tiny())
		expectError(t, cause.Error(), err, want)
	}
}

func TestOptionsHaveTheDocumentedDefaults(t *testing.T) {
	var o Options
	o.setDefaults()
	expect(t, "defaults", []int64{o.LogBytes, int64(o.LogFiles), o.SegmentBytes, o.SmallBytes, o.LargeBytes, o.ReserveBytes,
		int64(o.FilesMax), o.PurgeMs}, []int64{64 << 20, 2, 64 << 20, 64 << 10, 4 << 20, 64 << 20, 512, 600_000})
}
