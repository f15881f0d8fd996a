package journal

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"sort"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/journal/vfs"
)

// segmentEnd is an open segment that cannot go on.
type segmentEnd struct {
	stream core.StreamID
	p      part
}

// remember notes damage that was found, so that it is known after the file where it
// was found is gone, segments that cannot go on, and fillings that were broken off.
func (rc *recovery) remember() error {
	if len(rc.damaged)+len(rc.ends)+len(rc.unfilled) == 0 {
		return nil
	}
	rc.own.Reset()
	for i := range rc.ends {
		e := &rc.ends[i]
		rc.own.Add(Head{Stream: e.stream, Kind: NoteFlushed}, flushedNote(&e.p, false))
		// The note describes the whole segment. Applying it must not restore the entries that lose has removed.
		s := rc.streams[e.stream]
		defer func(parts []part, last core.Index) { s.parts, s.last = parts, last }(slices.Clone(s.parts), s.last)
	}
	for _, id := range rc.unfilled {
		rc.own.Add(Head{Stream: id, Kind: NoteUnfill}, nil)
	}
	for _, s := range rc.damaged {
		rc.own.Add(Head{Stream: s.id, Kind: NoteDamage}, []byte(s.damage))
		s.uncut = true
	}
	err := rc.commit(&rc.own)
	if core.KindOf(err) == core.Full {
		return nil // it will be found again
	}
	return err
}

// found is a file of the log.
type found struct {
	f      *logFile
	h      LogHead
	header []byte // from which h was parsed
}

// readLogs shows the files of the log behind generation covered, in order.
func (rc *recovery) readLogs(covered uint64) error {
	names, err := rc.fs.List(rc.wal.dir)
	if err != nil {
		return fmt.Errorf("open journal %q: %w", rc.dir, err)
	}
	rc.wal.disk = rc.disk
	var live []found
	for _, n := range names {
		if strings.HasSuffix(n, unfinished) {
			rc.leftovers = append(rc.leftovers, path.Join(rc.wal.dir, n))
		}
		slot, err := strconv.Atoi(strings.TrimSuffix(n, ".wal"))
		if err != nil || !strings.HasSuffix(n, ".wal") {
			continue
		}
		rc.wal.slots = max(rc.wal.slots, slot+1)
		f := &logFile{name: path.Join(rc.wal.dir, n)}
		header := make([]byte, LogHeadAgain+LogHeadBytes)
		h, err := rc.readLogHead(f, header)
		if err != nil {
			return err
		}
		if h.Gen <= covered {
			if f.f != nil {
				f.f.Close()
			}
			rc.wal.free = append(rc.wal.free, f.name)
			continue
		}
		f.gen = h.Gen
		live = append(live, found{f, h, header})
	}
	sort.Slice(live, func(a, b int) bool { return live[a].h.Gen < live[b].h.Gen })
	if rc.coverageUnknown && len(live) > 0 {
		var free []found
		live, free = newest(live)
		for _, l := range free {
			l.f.f.Close()
			rc.wal.free = append(rc.wal.free, l.f.name)
		}
		covered = live[0].h.Gen - 1
		rc.covered = covered
	}
	rc.wal.gen = covered
	return rc.replayLogs(live)
}

// replayLogs applies the writes of the files that are in use.
func (rc *recovery) replayLogs(live []found) (err error) {
	largest := int64(0)
	for _, l := range live {
		size, err := l.f.f.Size()
		if err != nil {
			return fmt.Errorf("read log %q: %w", l.f.name, err)
		}
		largest = max(largest, size)
	}
	buf := make([]byte, largest) // one buffer for all files
	var c logScan
	for i, l := range live {
		if l.h.Gen != rc.wal.gen+1 {
			rc.blameAll(&Damage{rc.wal.dir, 0, fmt.Errorf("generations %d to %d are missing",
				rc.wal.gen+1, l.h.Gen-1)})
		}
		buf, err = wholeFile(l.f.f, buf)
		if err == nil && !bytes.HasPrefix(buf, l.header) { // it was only in the cache, and has been evicted
			err = errRangeDiffers
		}
		if err != nil {
			return fmt.Errorf("read log %q: %w", l.f.name, err)
		}
		c = logScan{rc: rc, f: l.f, b: buf, next: l.h.First, rest: c.rest}
		if i+1 < len(live) && live[i+1].h.Before == l.h.Gen {
			c.end = live[i+1].h.Last
		}
		rc.logs[l.f.gen] = l.f
		c.run()
		rc.wal.gen, rc.wal.seq = l.h.Gen, max(rc.wal.seq, c.next-1)
		rc.tails = append(rc.tails, fileTail{inheritedRange: c.inherited(), name: l.f.name, log: l.f})
	}
	if len(live) > 0 && !c.rest {
		rc.unrested(&c)
	}
	return nil
}

// readLogHead reads a file's two headers into b. If both are corrupt, it takes the generation from the file's writes.
func (rc *recovery) readLogHead(f *logFile, b []byte) (LogHead, error) {
	var err error
	if f.f, err = rc.fs.Open(f.name); err != nil {
		return LogHead{}, fmt.Errorf("read log %q: %w", f.name, err)
	}
	if n, err := f.f.ReadAt(b, 0); err != nil && !errors.Is(err, io.EOF) {
		return LogHead{}, fmt.Errorf("read log %q: %w", f.name, err)
	} else if n < len(b) {
		return LogHead{}, nil // it was never flushed
	}
	h, v, ok := ParseLogHead(b)
	h2, v2, ok2 := ParseLogHead(b[LogHeadAgain:])
	if ok2 && (!ok || h2.Gen > h.Gen) {
		h, h2, v, ok, ok2 = h2, h, v2, true, ok
	}
	if ok && (!ok2 || h2.Gen != h.Gen) {
		rc.note(&Damage{f.name, 0, errors.New("one of the two headers is corrupt")})
	}
	if ok {
		if v == 0 || v > LogVersion {
			return h, fmt.Errorf("read log %q: unsupported format version %d (this release supports %d)",
				f.name, v, LogVersion)
		}
		if h.Disk != rc.disk {
			return h, fmt.Errorf("read log %q: file belongs to disk %x, expected disk %x", f.name,
				uint64(h.Disk), uint64(rc.disk))
		}
		return h, nil
	}
	return rc.guessLogHead(f)
}

// guessLogHead takes the generation from the first write that names one.
func (rc *recovery) guessLogHead(f *logFile) (LogHead, error) {
	b, err := wholeFile(f.f, nil)
	if err != nil {
		return LogHead{}, fmt.Errorf("read log %q: %w", f.name, err)
	}
	w, ok := ParseWriteHead(b, LogDataStart, 0)
	if !ok {
		rc.note(&Damage{f.name, 0, errors.New("no valid header or data found")})
		return LogHead{}, nil
	}
	rc.note(&Damage{f.name, 0, errors.New("both headers are corrupt")})
	return LogHead{Disk: rc.disk, Gen: w.Gen, First: w.Seq}, nil
}

func wholeFile(f vfs.File, buf []byte) ([]byte, error) {
	n, err := f.Size()
	if err != nil {
		return nil, err
	}
	if int64(cap(buf)) < n {
		buf = make([]byte, n)
	}
	buf = buf[:n]
	return buf, vfs.ReadFull(f, buf, 0)
}

// recovered gives what the disk knows of a stream, and cuts what does not follow.
func (rc *recovery) recovered(s *stream) (core.Recovered, error) {
	r := core.Recovered{Stream: s.id, State: s.state, Road: s.road, Start: s.start, Unflushed: s.truncated}
	if s.hasCP {
		cp, err := rc.readCheckpoint(s.id, s.cpAt)
		if err != nil {
			var d *Damage
			if !errors.As(err, &d) {
				return r, err
			}
			rc.blame(d, s.id)
			if s.whole() { // all that it said follows from the entries below it
				s.hasCP, s.cp = false, point{}
			} else {
				r.Headless, r.Wanted = true, s.reclaim
				cp = &core.Checkpoint{Index: s.cp.Index, Epoch: s.cp.Epoch, Gen: s.cp.Gen, Next: s.cp.Next,
					Start: s.cp.Start}
			}
		}
		r.Checkpoint = cp
	}
	at := s.cp.Index
	for i := range s.parts {
		p := &s.parts[i]
		r.Bytes += p.bytes()
		if p.last <= at {
			continue
		}
		if p.first > at+1 {
			rc.blame(&Damage{rc.partName(p), p.pos, fmt.Errorf("entries %d to %d are missing", at+1,
				p.first-1)}, s.id)
			s.parts, _ = cutParts(s.parts, p.first)
			break
		}
		at = p.last
	}
	var err error
	if r.Tail, err = rc.tail(s); err != nil {
		return r, err
	}
	if n := len(r.Tail); n > 0 {
		s.last = r.Tail[n-1].Index
	} else {
		s.last = s.cp.Index
	}
	if s.damage != "" {
		s.lose(&r)
	}
	r.State.Commit = min(r.State.Commit, s.last)
	r.Damage = s.damage
	return r, nil
}

// whole reports whether every entry up to the checkpoint is there.
func (s *stream) whole() bool {
	next := core.Index(1)
	for i := range s.parts {
		if p := &s.parts[i]; p.first != next || p.flags&partGaps != 0 {
			break
		} else if next = p.last + 1; next > s.cp.Index {
			return true
		}
	}
	return false
}

// lose gives up what follows damage above the checkpoint: it is no part of what is left. What
// is lost is said with the damage.
func (s *stream) lose(r *core.Recovered) {
	n := len(s.parts)
	if n == 0 || s.parts[n-1].last <= s.last {
		return
	}
	next, end := core.Offset(0), s.parts[n-1]
	if r.Checkpoint != nil {
		next = r.Checkpoint.Next
	}
	if k := len(r.Tail); k > 0 {
		next = r.Tail[k-1].Next()
	}
	s.parts, _ = cutParts(s.parts, s.last+1)
	if n = len(s.parts); n > 0 {
		s.parts[n-1].next = min(s.parts[n-1].next, next)
	}
	s.damage += fmt.Sprintf("; entries %d to %d are lost", s.last+1, end.last)
	if end.next > next {
		s.damage += fmt.Sprintf(" (offsets %d to %d)", next, end.next-1)
	}
}

func (j *Journal) partName(p *part) string {
	if p.kind != inLog {
		return j.fileName(fileKey{p.kind, p.file})
	}
	if f := j.logs[p.file]; f != nil {
		return f.name
	}
	return fmt.Sprintf("log %d", p.file)
}

// tail reads the contiguous entries above the checkpoint.
func (rc *recovery) tail(s *stream) ([]core.Entry, error) {
	var all []core.Entry
	for next := s.cp.Index + 1; ; {
		l := core.Load{Stream: s.id, ByIndex: true, Index: next, BytesMax: readBytesMax}
		es, _, err := rc.load(&l)
		var d *Damage
		if err != nil && !errors.As(err, &d) {
			return nil, err
		}
		if err != nil {
			rc.blame(d, s.id)
		}
		if len(es) == 0 {
			return all, nil
		}
		for _, e := range es {
			if e.Index != next {
				rc.blame(&Damage{rc.dir, 0, fmt.Errorf("entry %d is missing", next)}, s.id)
				return all, nil
			}
			all = append(all, e)
			rc.spiller.add(&all)
			next++
		}
	}
}

// sweep removes what a stopped cleaner left, unless damage was found: then every
// byte may be needed.
func (rc *recovery) sweep() error {
	keepAll := rc.unattributed != nil
	named := map[uint64]bool{}
	for _, s := range rc.streams {
		for _, ps := range [][]part{s.parts, s.fill} {
			for _, n := range ownFiles(ps) {
				named[n] = true
			}
		}
		if s.damage != "" {
			keepAll = true
		}
	}
	dir := path.Join(rc.dir, segmentDir)
	names, err := rc.fs.List(dir)
	if err != nil {
		return fmt.Errorf("open journal %q: %w", rc.dir, err)
	}
	for _, n := range names {
		if strings.HasSuffix(n, unfinished) {
			rc.fs.Remove(path.Join(dir, n))
		}
		number, err := strconv.ParseUint(strings.TrimSuffix(n, ".seg"), 16, 64)
		if err != nil {
			continue
		}
		rc.number = max(rc.number, number)
		if !named[number] && !keepAll {
			rc.fs.Remove(path.Join(dir, n))
		}
	}
	return nil
}
