package journal

import (
	"trine/internal/core"
	"trine/internal/journal/vfs"
)

const (
	cleanBytes   = 8 << 20
	packsMax     = 32
	packWasteMax = 64 << 20
)

// Clean keeps the disk in order, in steps, until nothing is left to do or budget
// bytes were copied (0: 8 MiB; the step that goes beyond is finished). now is the
// present time. One goroutine calls it or CleanStep, beside all others.
func (j *Journal) Clean(now core.Stamp, budget int64) error {
	if err := j.attend(); err != nil {
		return err
	}
	if budget <= 0 {
		budget = cleanBytes
	}
	for end := j.copied() + budget; ; {
		did, err := j.CleanStep(now, budget)
		if err != nil || !did || j.copied() >= end {
			return err
		}
	}
}

func (j *Journal) copied() int64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.stats.CopiedBytes
}

// CleanStep takes the next step that there is and says whether there was one:
//
//	checkpoints of the lazy road: flush what they cover, note them
//	files of the log beyond the last few: copy on what is needed, free them
//	after a deletion: schedule the log and packs for recycling, so that its bytes leave the disk
//	streams in turn: retention by time and size, reclaiming, compaction by key
//
// A file of the log is a step whatever its size; of segments, budget bytes are
// rewritten at most, and one always.
func (j *Journal) CleanStep(now core.Stamp, budget int64) (did bool, err error) {
	if err := j.writable(); err != nil {
		return false, err
	}
	j.release(j.windows.sweep(now))
	for _, step := range []func() (bool, error){
		func() (bool, error) { return j.flushWaiting(now, false) },
		j.recycle,
		func() (bool, error) { return j.beginPurge(now) },
		func() (bool, error) { return j.tend(now, budget) },
	} {
		did, err = step()
		if err != nil && (vfs.Full(err) || core.KindOf(err) == core.Full) {
			did, err = false, nil // a later step may make room
		}
		if err != nil {
			return did, j.fail(err)
		}
		if did {
			break
		}
	}
	j.bury()
	return did, nil
}
