package recycle

import (
	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
)

// ScheduleLogs makes the log files up to a generation due for recycling.
func (rec *Recycler) ScheduleLogs(gen uint64) { rec.dueGen = max(rec.dueGen, gen) }

// SchedulePacks makes the packs up to a number due for recycling.
func (rec *Recycler) SchedulePacks(number uint64) { rec.purge.pack = number }

// EarlyMs is the minimum time between two early recyclings. They also copy entries of other streams that would soon be
// garbage.
const EarlyMs = 60_000

// ScheduleForCompaction schedules the log for recycling before it is full if a stream awaits compaction: only
// segments are compacted, and the stream may not be written again for a long time.
func (rec *Recycler) ScheduleForCompaction(s *index.Stream, now core.Stamp) (bool, error) {
	rec.index.Lock()
	since := now - rec.earlyAt
	due := (rec.earlyAt == 0 || since < 0 || since >= EarlyMs) && rec.compactor.AwaitsLocked(s, now)
	rec.index.Unlock()
	if !due {
		return false, nil
	}
	if err := rec.pipeline.RotateLog(); err != nil {
		return true, err
	}
	rec.ScheduleLogs(rec.log.Files.Current() - 1)
	rec.earlyAt = now
	return true, nil
}

// purge tracks the removal of deleted records from the files that streams share. Deleting a record only makes it
// unreadable: its bytes stay in the write-ahead log until the file is overwritten, and in a pack until the pack is
// rewritten. On a quiet node that may never happen, so the cleaner replaces those files after a deletion.
type purge struct {
	at   core.Stamp // when the last purge began, or the cleaner first ran
	log  uint64     // log files up to this generation are removed, not reused
	pack uint64     // packs up to this number are rewritten
}

// BeginPurge schedules all log files, and the packs with deleted records, for recycling. It does so at most once in
// Config.PurgeMs, and not while the disk lacks room for the copies.
func (rec *Recycler) BeginPurge(now core.Stamp) (bool, error) {
	rec.index.Lock()
	if rec.purge.at == 0 || now < rec.purge.at {
		rec.purge.at = now
	}
	due := rec.index.NeedsPurgeLocked() && int64(now-rec.purge.at) >= rec.cfg.PurgeMs
	rec.index.Unlock()
	if !due || rec.dir.NearlyFull() {
		return false, nil
	}
	// Remove the spare files first: the log must continue in a new file, because a reused one
	// keeps old records after the write position.
	rec.removeSpares()
	if err := rec.pipeline.RotateLog(); err != nil {
		return true, err
	}
	rec.index.Lock()
	defer rec.index.Unlock()
	rec.index.SetNeedsPurgeLocked(false)
	rec.purge = purge{at: now, log: rec.log.Files.Current() - 1}
	rec.SchedulePacks(rec.lastStalePack())
	rec.ScheduleLogs(rec.purge.log)
	return true, nil
}

// lastStalePack returns the number of the newest pack with entries that no stream refers to, or 0. The caller holds the
// index lock.
func (rec *Recycler) lastStalePack() (number uint64) {
	live := map[uint64]int64{}
	for s := range rec.index.AllLocked() {
		for i := range s.Parts {
			if p := &s.Parts[i]; p.Kind == format.InPack {
				live[p.File] += p.Bytes()
			}
		}
	}
	for _, p := range rec.packs {
		if p.EntryBytes != live[p.Number] {
			number = p.Number
		}
	}
	return number
}
