package replica

import (
	"slices"
	"testing"

	"trine/internal/core"
)

// diskAndTail changes a log in memory and records the changes for the disk, as a replica does.
type diskAndTail struct {
	disk
	tail Tail
}

// newDiskAndTail returns a log with four stored entries.
func newDiskAndTail() *diskAndTail {
	return &diskAndTail{disk{persisted: 4, from: 5}, recoverTail(storedLog(0, 1, 1, 1, 1))}
}

func (d *diskAndTail) add() { d.tail.append(core.Entry{Index: d.tail.Last() + 1}) }

func (d *diskAndTail) truncate(i core.Index) {
	d.tail.cut(i)
	d.cutting(i)
}

func (d *diskAndTail) replace(i core.Index) {
	cp := &core.Checkpoint{Index: i}
	d.tail.restore(cp)
	d.installing(cp)
}

func (d *diskAndTail) start() []core.Write {
	writes, _ := d.write(nil, 5, &d.tail)
	return writes
}

func TestChangesOfALogAreGatheredIntoOneWrite(t *testing.T) {
	for _, tt := range []struct {
		name    string
		change  func(*diskAndTail)
		install bool
		cut     core.Index
		entries []core.Index
		intact  core.Index // how much of the log is stored before the write completes
	}{
		{"entry", func(d *diskAndTail) { d.add() }, false, 0, []core.Index{5}, 4},
		{"truncation", func(d *diskAndTail) { d.truncate(3) }, false, 3, nil, 2},
		{"two truncations", func(d *diskAndTail) { d.truncate(4); d.truncate(2); d.add() }, false, 2, []core.Index{2}, 1},
		{"truncation of unwritten entries", func(d *diskAndTail) { d.add(); d.add(); d.truncate(6) }, false, 5, []core.Index{5}, 4},
		{"checkpoint", func(d *diskAndTail) { d.replace(8) }, true, 0, nil, 0},
		{"truncation and checkpoint", func(d *diskAndTail) { d.truncate(3); d.replace(8); d.add() }, true, 0, []core.Index{9}, 0},
		{"checkpoint and truncation", func(d *diskAndTail) { d.replace(8); d.add(); d.truncate(9) }, true, 9, nil, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			d := newDiskAndTail()
			if tt.change(d); !d.pending(&d.tail) {
				t.Error("the change is not pending")
			}
			writes := d.start()
			if len(writes) != 1 || d.pending(&d.tail) || d.start() != nil {
				t.Fatalf("got the writes %+v and then the state %+v, want exactly one write", writes, d.disk)
			}
			w := writes[0]
			if (w.Install != nil) != tt.install || w.Cut != tt.cut || !slices.Equal(indexesOf(w.Entries), tt.entries) {
				t.Errorf("got the write %+v", w)
			}
			if d.persisted != tt.intact || (d.barriers > 0) != (tt.install || tt.cut != 0) {
				t.Errorf("during the write, %d entries are stored and %d barriers are open", d.persisted, d.barriers)
			}
			if d.done(w.ID); d.persisted != d.tail.Last() || d.barriers != 0 {
				t.Errorf("after the write, %d entries are stored and %d barriers are open", d.persisted, d.barriers)
			}
		})
	}
}

func TestWritesCompleteInOrder(t *testing.T) {
	d := newDiskAndTail()
	for range 3 {
		d.add()
		d.start()
	}
	for _, step := range []struct {
		done, through uint64
		persisted     core.Index
	}{{2, 0, 4}, {1, 2, 6}, {3, 3, 7}} {
		if d.done(step.done); d.through() != step.through || d.persisted != step.persisted {
			t.Errorf("%+v: %d writes are complete and %d entries are stored", step, d.through(), d.persisted)
		}
	}
	if cap(d.flying) > 1 {
		t.Errorf("an idle replica keeps room for %d writes", cap(d.flying))
	}
}

func TestWriteOfTruncatedEntriesDoesNotCountForTheirReplacements(t *testing.T) {
	d := newDiskAndTail()
	d.add()
	old := d.start()[0]
	d.truncate(5)
	d.add()
	if d.done(old.ID); d.persisted != 4 {
		t.Errorf("%d entries are stored, want 4", d.persisted)
	}
}

func TestInheritedEntriesArePersistedOnceTheirWritesComplete(t *testing.T) {
	previous := newDiskAndTail()
	previous.truncate(4)
	var writes []core.Write
	for range 3 {
		previous.add()
		writes, _ = previous.write(writes, 1, &previous.tail)
	}
	d := &diskAndTail{disk{persisted: 5, from: 6}, recoverTail(storedLog(0, 1, 1, 1, 1, 1))}
	d.inherit(&previous.disk, 5)
	if d.persisted != 3 || d.barriers != 1 {
		t.Fatalf("persisted %d with %d barriers, want 3 with 1", d.persisted, d.barriers)
	}
	d.add() // replaces entry 6 of the previous log
	writes, _ = d.write(writes, 1, &d.tail)
	for i, want := range []core.Index{4, 5, 5, 6} {
		d.done(writes[i].ID)
		if d.persisted != want || d.barriers != 0 {
			t.Errorf("write %d: persisted %d with %d barriers, want %d with none", i, d.persisted, d.barriers, want)
		}
	}
}
