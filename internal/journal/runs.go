package journal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"trine/internal/core"
	"trine/internal/journal/vfs"
)

// Behind the card of the file run stands another, at 64 and again at 576: the runs of this disk that
// its cluster knows.
//
//	0 magic "TRRR", 4 zero u32, 8 last u64, 16 tried u64[5], 56 zero u32, 60 crc u32 of the 60 before
const (
	runsMagic = 0x54525252
	runsAt    = cardBytes
)

// runsCard puts the runs behind the card of the file run.
func (j *Journal) runsCard(run []byte) []byte {
	b := make([]byte, cardBytes)
	binary.BigEndian.PutUint32(b, runsMagic)
	binary.BigEndian.PutUint64(b[8:], uint64(j.report.Runs.Last))
	for i, r := range j.report.Runs.Tried {
		binary.BigEndian.PutUint64(b[16+8*i:], uint64(r))
	}
	b = card(b)
	out := append(run, make([]byte, cardBytes)...)
	copy(out[runsAt:], b[:cardBytes])
	copy(out[cardAgain+runsAt:], b[cardAgain:])
	return out
}

// readRuns reads them, and begins one. A file of the first release has none.
func (j *Journal) readRuns() error {
	full, err := vfs.ReadFile(j.fs, path.Join(j.dir, runName), 4096)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("open journal %q: %w", j.dir, err)
	}
	if len(full) > cardAgain+runsAt {
		b, err := j.cardAt(full, runName, runsMagic, runsAt)
		if err != nil { // it cannot be told whether the disk is an older copy
			j.report.Runs.Last = ^core.DiskRun(0)
			return nil
		}
		j.report.Runs.Last = core.DiskRun(binary.BigEndian.Uint64(b[8:]))
		for at := 16; at < 16+8*core.TriedMost; at += 8 {
			if r := core.DiskRun(binary.BigEndian.Uint64(b[at:])); r != 0 {
				j.report.Runs.Tried = append(j.report.Runs.Tried, r)
			}
		}
	}
	if j.opt.DrawRun != nil {
		j.report.Runs = j.report.Runs.Begin(j.opt.DrawRun())
	}
	return nil
}

// BeginRun begins another run of the disk while the process goes on, and gives all that the disk knows of its
// runs. A copy that was made before does not know it.
func (j *Journal) BeginRun() (core.DiskRuns, error) {
	j.cards.Lock()
	defer j.cards.Unlock()
	if j.opt.DrawRun == nil {
		return j.report.Runs, nil
	}
	was := j.report.Runs
	j.report.Runs = was.Begin(j.opt.DrawRun())
	err := j.writeRun(false)
	if err != nil {
		j.report.Runs = was
	}
	return j.report.Runs, err
}

// Forget makes the disk another one, with all that it has: it was put back from an older copy, and
// must not stand for what it acknowledged since. Open reports it as that from then on.
func (j *Journal) Forget(as core.DiskID) error {
	j.cards.Lock()
	defer j.cards.Unlock()
	j.report.Runs = core.DiskRuns{} // the other disk has had none
	if err := j.writeRun(false); err != nil {
		return err
	}
	old := j.alias
	j.alias = as
	err := j.writeDisk(max(int(j.format.Load()), 2))
	if err != nil {
		j.alias = old
	}
	return err
}
