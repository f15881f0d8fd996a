package recovery

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"sort"
	"strconv"
	"strings"

	"trine/internal/journal/datadir"
	"trine/internal/journal/format"
	"trine/internal/journal/wal"
)

// headersEnd is the position after both headers of a log file.
const headersEnd = wal.SecondHeaderPos + wal.FileHeaderBytes

// foundLog is a file of the log.
type foundLog struct {
	f      *wal.File
	h      wal.FileHeader
	header []byte // from which h was parsed
}

// readLogs replays the log files after the generation covered, and lists the others as spares or kept files.
func (rc *recovery) readLogs(covered uint64) error {
	names, err := rc.Dir.List(rc.logPath)
	if err != nil {
		return fmt.Errorf("open journal %q: %w", rc.Dir.Path, err)
	}
	var live []foundLog
	defer func() { rc.closeUnreplayed(live) }()
	for _, n := range names {
		if strings.HasSuffix(n, format.TempSuffix) {
			rc.leftovers = append(rc.leftovers, path.Join(rc.logPath, n))
		}
		rc.addKept(n)
		slot, err := strconv.Atoi(strings.TrimSuffix(n, ".wal"))
		if err != nil || !strings.HasSuffix(n, ".wal") {
			continue
		}
		rc.logState.NextName = max(rc.logState.NextName, slot+1)
		f := &wal.File{Name: path.Join(rc.logPath, n)}
		header := make([]byte, wal.DataStart+wal.WriteHeaderBytes)
		h, err := rc.readLogHeader(f, header)
		if err != nil {
			live = append(live, foundLog{f: f})
			return err
		}
		if h.Gen <= covered {
			if err := rc.addCovered(f, h.Gen); err != nil {
				return err
			}
			continue
		}
		f.Gen = h.Gen
		live = append(live, foundLog{f, h, header[:headersEnd]})
	}
	sort.Slice(live, func(a, b int) bool { return live[a].h.Gen < live[b].h.Gen })
	if rc.coverageUnknown && len(live) > 0 {
		var free []foundLog
		live, free = newestContiguous(live)
		for _, l := range free {
			err = cmp.Or(rc.addCovered(l.f, l.h.Gen), err)
		}
		if err != nil {
			return err
		}
		covered = live[0].h.Gen - 1
		rc.covered = covered
	}
	rc.logState.Gen = covered
	return rc.replayLogs(live)
}

// closeUnreplayed closes the files that the log has not taken over because of an error.
func (rc *recovery) closeUnreplayed(logs []foundLog) {
	replayed := rc.Log.Files.All()
	for _, l := range logs {
		if l.f.Data != nil && !slices.Contains(replayed, l.f) {
			l.f.Data.Close()
		}
	}
}

// newestContiguous splits sorted files into the newest ones with consecutive generations, and the rest. It is used if the
// covered generation is unknown.
func newestContiguous(live []foundLog) (left, free []foundLog) {
	i := len(live) - 1
	for i > 0 && live[i-1].h.Gen+1 == live[i].h.Gen {
		i--
	}
	return live[max(i, 0):], live[:max(i, 0)]
}

// replayLogs applies the writes of the files that are in use.
func (rc *recovery) replayLogs(live []foundLog) (err error) {
	largest := int64(0)
	for _, l := range live {
		size, err := l.f.Data.Size()
		if err != nil {
			return fmt.Errorf("read log %q: %w", l.f.Name, err)
		}
		largest = max(largest, size)
	}
	buf := make([]byte, largest) // one buffer for all files
	var c logScan
	for i, l := range live {
		if l.h.Gen != rc.logState.Gen+1 {
			rc.markAllCorrupt(format.Corrupt(rc.logPath, 0, fmt.Errorf("generations %d to %d are missing",
				rc.logState.Gen+1, l.h.Gen-1)))
		}
		buf, err = format.ReadAll(l.f.Data, buf)
		if err == nil && !bytes.HasPrefix(buf, l.header) { // it was only in the cache, and has been evicted
			err = datadir.ErrRangeDiffers
		}
		if err != nil {
			return fmt.Errorf("read log %q: %w", l.f.Name, err)
		}
		c = logScan{rc: rc, f: l.f, b: buf, next: l.h.FirstSeq, lastEmpty: c.lastEmpty}
		if i+1 < len(live) && live[i+1].h.PrevGen == l.h.Gen {
			c.end, c.continued = live[i+1].h.PrevSeq, true
		}
		rc.Log.Files.Add(l.f)
		c.run()
		rc.logState.Gen, rc.logState.Seq = l.h.Gen, max(rc.logState.Seq, c.next-1)
		rc.tails = append(rc.tails, fileTail{InheritedRange: c.inherited(), name: l.f.Name, log: l.f})
	}
	if len(live) > 0 && (!c.lastEmpty || c.tornReported) {
		rc.endsUnconfirmed(&c)
	}
	return nil
}

// readLogHeader reads a file's two headers and that of its first write into b. If both are corrupt, it takes the
// generation from that write. The headers are flushed before the first write, so they may be torn if there is none.
func (rc *recovery) readLogHeader(f *wal.File, b []byte) (wal.FileHeader, error) {
	var err error
	f.Data, err = rc.Dir.Open(f.Name)
	if err != nil {
		return wal.FileHeader{}, fmt.Errorf("read log %q: %w", f.Name, err)
	}
	n, err := f.Data.ReadAt(b, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return wal.FileHeader{}, fmt.Errorf("read log %q: %w", f.Name, err)
	}
	if n < headersEnd {
		return wal.FileHeader{}, nil // it was never flushed
	}
	h, v, ok := wal.ParseFileHeader(b)
	h2, v2, ok2 := wal.ParseFileHeader(b[wal.SecondHeaderPos:])
	if n <= wal.DataStart { // a new block can still have the contents of a deleted file
		ok, ok2 = ok && h.Disk == rc.Dir.ID, ok2 && h2.Disk == rc.Dir.ID
		if !ok && !ok2 {
			return wal.FileHeader{}, nil
		}
	}
	if ok2 && (!ok || h2.Gen > h.Gen) {
		h, h2, v, ok, ok2 = h2, h, v2, true, ok
	}
	_, written := wal.ParseWriteHeader(b, wal.DataStart, h.Gen)
	if ok && written && (!ok2 || h2.Gen != h.Gen) {
		rc.Dir.WarnCorrupt(format.Corrupt(f.Name, 0, errors.New("one of the two headers is corrupt")))
	}
	if ok {
		if v == 0 || v > wal.Version {
			return h, fmt.Errorf("read log %q: unsupported format version %d (this release supports %d)",
				f.Name, v, wal.Version)
		}
		if h.Disk != rc.Dir.ID {
			return h, fmt.Errorf("read log %q: file belongs to disk %x, expected disk %x", f.Name,
				uint64(h.Disk), uint64(rc.Dir.ID))
		}
		return h, nil
	}
	return rc.inferLogHeader(f, b), nil
}

// inferLogHeader takes the generation from the first write. b is the start of the file.
func (rc *recovery) inferLogHeader(f *wal.File, b []byte) wal.FileHeader {
	w, ok := wal.ParseWriteHeader(b, wal.DataStart, 0)
	if !ok {
		rc.Dir.WarnCorrupt(format.Corrupt(f.Name, 0, errors.New("no valid header or data found")))
		return wal.FileHeader{}
	}
	rc.Dir.WarnCorrupt(format.Corrupt(f.Name, 0, errors.New("both headers are corrupt")))
	return wal.FileHeader{Disk: rc.Dir.ID, Gen: w.Gen, FirstSeq: w.Seq}
}
