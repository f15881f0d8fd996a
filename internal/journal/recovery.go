package journal

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"syscall"

	"trine/internal/core"
)

// recovery builds a Journal from its directory. It has three phases, and a crash in any of them is safe:
//
//	scan    reads the files, and finds the recorded flush and the valid end of each; it changes nothing
//	secure  makes sure that the bytes between those two positions are on the disk (secure.go)
//	open    removes unused files, and lets the log record the recovered writes as flushed
type recovery struct {
	*Journal

	coverageUnknown bool    // a corrupt pack does not say which files of the log it covers
	unattributed    *Damage // flushed bytes are missing, and may belong to any stream
	unwitnessed     bool    // no write records the flush of the last one

	tails     []fileTail      // of the logs, and then of the open segments
	leftovers []string        // files that were never finished
	ends      []segmentEnd    // open segments that cannot be continued
	unfilled  []core.StreamID // streams whose catch-up was interrupted
	damaged   []*stream
	frames    frameScanner
	spiller   tailSpiller
}

func (j *Journal) recover() error {
	j.recovering = true
	rc := &recovery{Journal: j, spiller: tailSpiller{j: j}}
	if err := rc.scan(); err != nil {
		if errors.Is(err, syscall.EIO) && j.report.SameBoot { // ext4 can refuse to read the blocks of a failed flush
			return fmt.Errorf("%w; check the disk, and mount the volume again", err)
		}
		return err
	}
	if err := rc.secure(); err != nil {
		return err
	}
	return rc.open()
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
	for _, id := range slices.Sorted(maps.Keys(rc.streams)) {
		s := rc.streams[id]
		if !s.known || s.removed {
			continue
		}
		if s.damage == "" && rc.unattributed != nil {
			s.damage = rc.unattributed.Error()
		}
		if err := rc.openSegments(s); err != nil {
			return err
		}
		rc.cutPacks(s)
		r, err := rc.recovered(s)
		if err != nil {
			return err
		}
		rc.report.Streams = append(rc.report.Streams, r)
		if s.damage != "" {
			rc.damaged = append(rc.damaged, s)
		}
	}
	return nil
}

// open makes the journal writable.
func (rc *recovery) open() error {
	last := rc.wal.seq
	rc.wal.flushed, rc.wal.said, rc.wal.meat, rc.applied = last, last, last, last
	if rc.unwitnessed {
		rc.wal.said--
	}
	if err := rc.sweep(); err != nil {
		return err
	}
	if len(rc.ends) > 0 && rc.report.Owes { // once a segment is closed, mayBeTruncated depends on the file run
		if err := rc.writeRun(false); err != nil {
			return err
		}
	}
	rc.recovering = false
	return rc.remember()
}
