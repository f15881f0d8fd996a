package recovery

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/journal/datadir"
	"trine/internal/journal/format"
	"trine/internal/journal/wal"
)

// logScan reads one file of the log.
type logScan struct {
	rc           *recovery
	f            *wal.File
	b            []byte
	next         uint64 // the expected sequence number
	end          uint64 // the last sequence number according to the next file, or 0
	continued    bool   // a later file exists
	lastEmpty    bool   // the last write has no frames, and only records a flush
	tornReported bool   // its end was reported as torn

	flushedEnd  int64             // of the last write whose flush is recorded in this file; 0: none
	unconfirmed []wal.WriteHeader // the valid writes after it
}

// confirm advances flushedEnd over the writes that w records as flushed.
func (c *logScan) confirm(w *wal.WriteHeader) {
	n := 0
	for ; n < len(c.unconfirmed) && c.unconfirmed[n].Seq <= w.Flushed; n++ {
		c.flushedEnd = c.unconfirmed[n].Pos + c.unconfirmed[n].Size()
	}
	c.unconfirmed = append(slices.Delete(c.unconfirmed, 0, n), *w)
}

// inherited returns the valid bytes whose flush the file does not record. It ignores the header of the next file,
// which releases before 0.10.0 wrote without verifying these bytes.
func (c *logScan) inherited() datadir.InheritedRange {
	end := min(c.f.End, int64(len(c.b)))
	return datadir.InheritedRange{From: c.flushedEnd, To: end, Checksum: crc32.Checksum(c.b[c.flushedEnd:end], format.Castagnoli)}
}

// run applies the writes of the file, and distinguishes corruption from a torn write.
func (c *logScan) run() {
	pos := int64(wal.DataStart)
	for {
		w, header := wal.ParseWriteHeader(c.b, pos, c.f.Gen)
		header = header && w.Seq == c.next
		if header && pos+w.Size() <= int64(len(c.b)) && c.intact(&w) {
			c.repairTrailer(&w)
			c.rc.Index.ApplyFramesLocked(c.f, pos+wal.WriteHeaderBytes, c.frames(&w), w.Seq)
			c.confirm(&w)
			c.next++
			pos += w.Size()
			c.lastEmpty = w.Frames == 0
			continue
		}
		at, later, confirmed := c.findLater(pos)
		if !confirmed {
			c.reportTorn(pos)
			break
		}
		if header && pos+w.Size() <= int64(len(c.b)) {
			c.salvageBody(&w)
			c.next++
			pos += w.Size()
			continue
		}
		c.handleGap(pos, at)
		if at == 0 {
			c.next = max(c.next, c.end+1)
			break
		}
		pos, c.next = at, later
	}
	c.f.End = pos
}

func (c *logScan) frames(w *wal.WriteHeader) []byte {
	return c.b[w.Pos+wal.WriteHeaderBytes : w.Pos+wal.WriteHeaderBytes+int64(w.Payload)]
}

// intact reports whether the frames of a write are intact.
func (c *logScan) intact(w *wal.WriteHeader) bool {
	padded := (int64(w.Payload) + 7) &^ 7
	return crc32.Checksum(c.b[w.Pos+wal.WriteHeaderBytes:][:padded], format.Castagnoli) == w.Body
}

// repairTrailer rewrites the trailer of an intact write if it is invalid, because readers need it to find the next
// write. persist flushes the file.
func (c *logScan) repairTrailer(w *wal.WriteHeader) {
	pos := w.Pos + wal.WriteHeaderBytes + (int64(w.Payload)+7)&^7
	stored := c.b[pos : w.Pos+w.Size()]
	if _, ok := wal.ParseTrailer(stored); ok {
		return
	}
	trailer, repaired := wal.Trailer(w.Seq, c.frames(w)), false
	if len(trailer) == len(stored) {
		n, err := c.f.Data.WriteAt(trailer, pos) // any error but a full disk stops the journal
		copy(stored, trailer[:n])
		repaired = err == nil
	}
	_, _, confirmed := c.findLater(w.Pos)
	if confirmed || c.rc.report.Clean || !repaired {
		c.rc.Dir.WarnCorrupt(format.Corrupt(c.f.Name, pos, errors.New("trailer checksum mismatch")))
		return
	}
	c.rc.Dir.Warn(fmt.Sprintf("repaired %q: the trailer at byte offset %d was %s", c.f.Name, pos, tornWrite))
}

// findLater returns the next valid write after an invalid one. confirmed reports whether a later write or the next
// file records its flush.
func (c *logScan) findLater(pos int64) (at int64, seq uint64, confirmed bool) {
	for q := pos + 8; q+wal.WriteHeaderBytes <= int64(len(c.b)); q += 8 {
		w, ok := wal.ParseWriteHeader(c.b, q, c.f.Gen)
		if !ok || w.Seq <= c.next {
			continue
		}
		if at == 0 {
			at, seq = q, w.Seq
		}
		if w.Flushed >= c.next {
			return at, seq, true
		}
	}
	return at, seq, c.end >= c.next
}

const tornWrite = "incomplete and was never confirmed as flushed"

// IsTornWrite reports whether an element of core.DiskReport.Damage describes a write that an unclean shutdown can explain.
func IsTornWrite(damage string) bool { return strings.HasSuffix(damage, tornWrite) }

// reportTorn reports a last write that was never known to be flushed. If the log continues in another file, an earlier
// start has reported it.
func (c *logScan) reportTorn(pos int64) {
	if c.continued || int64(len(c.b))-pos < 24 {
		return
	}
	be := binary.BigEndian
	matches := 0
	for _, fits := range []bool{be.Uint32(c.b[pos:]) == wal.WriteMagic,
		be.Uint64(c.b[pos+8:]) == c.f.Gen, be.Uint64(c.b[pos+16:]) == c.next} {
		if fits {
			matches++
		}
	}
	c.tornReported = matches >= 2
	if c.tornReported {
		how := tornWrite
		if c.rc.report.Clean {
			how = "truncated" + c.rc.cleanShutdownSuffix()
		}
		c.rc.Dir.Warn(fmt.Sprintf(
			"read %q: the last write, at byte offset %d, is %s", c.f.Name, pos, how))
	}
}

// cleanShutdownSuffix returns the end of the warning about a log that ends early.
func (rc *recovery) cleanShutdownSuffix() string {
	if rc.report.Clean {
		return " despite a clean shutdown; all later data is missing"
	}
	return ""
}

// endsUnconfirmed handles a log that ends with a torn write or an unrecorded flush. That cannot happen after a clean shutdown.
func (rc *recovery) endsUnconfirmed(c *logScan) {
	rc.unconfirmed = true
	if rc.report.Clean && !c.tornReported {
		rc.Dir.Warn(fmt.Sprintf("read %q: the log ends at byte offset %d%s",
			c.f.Name, c.f.End, rc.cleanShutdownSuffix()))
	}
}

// salvageBody applies the intact frames of a corrupt, flushed write, and marks the streams of the others as corrupt.
func (c *logScan) salvageBody(w *wal.WriteHeader) {
	padded := (int64(w.Payload) + 7) &^ 7
	streams, known := wal.ParseTrailer(c.b[w.Pos+wal.WriteHeaderBytes+padded : w.Pos+w.Size()])
	at, b := w.Pos+wal.WriteHeaderBytes, c.frames(w)
	for len(b) > 0 {
		h, _, err := format.ParseFrame(b)
		if err == nil {
			c.rc.Index.ApplyFramesLocked(c.f, at, b[:h.Size()], w.Seq)
			at, b = at+h.Size(), b[h.Size():]
			continue
		}
		d := format.Corrupt(c.f.Name, at, err)
		if h.Size() > format.HeaderBytes-1 && h.Stream != 0 && int64(len(b)) >= h.Size() &&
			(int64(len(b)) == h.Size() || startsWithFrame(b[h.Size():])) && (!known || slices.Contains(streams, h.Stream)) {
			c.markCorrupt(d, w.Seq, h.Stream)
			at, b = at+h.Size(), b[h.Size():]
			continue
		}
		if known {
			c.markCorrupt(d, w.Seq, streams...)
		} else {
			c.rc.markAllCorrupt(d)
		}
		return
	}
	c.rc.Dir.WarnCorrupt(format.Corrupt(c.f.Name, w.Pos, errors.New("write checksum mismatch")))
}

// markCorrupt marks the streams of a corrupt write, except those whose descriptor includes the write and that no longer
// use the file.
func (c *logScan) markCorrupt(d *format.CorruptionError, seq uint64, ids ...core.StreamID) {
	here := func(p format.Part) bool { return p.Kind == format.InLog && p.File == c.f.Gen }
	marked := false
	for _, id := range ids {
		s := c.rc.Index.GetOrCreateLocked(id)
		if seq > s.PackedSeq || s.CheckpointAt.Kind == format.InLog && s.CheckpointAt.File == c.f.Gen ||
			slices.ContainsFunc(s.Parts, here) || slices.ContainsFunc(s.CatchUp, here) {
			c.rc.markCorrupt(d, id)
			marked = true
		}
	}
	if !marked {
		c.rc.Dir.WarnCorrupt(d)
	}
}

func startsWithFrame(b []byte) bool {
	_, _, err := format.ParseFrame(b)
	return err == nil
}

// handleGap handles unreadable writes from pos to the next valid one, which is at at. at is 0 if there is none.
func (c *logScan) handleGap(pos, at int64) {
	d := format.Corrupt(c.f.Name, pos, errors.New("flushed data is unreadable"))
	if at > 0 && c.isSingleWrite(pos, at) {
		if streams, ok := wal.TrailerBefore(c.b, at); ok {
			c.rc.Dir.WarnCorrupt(d)
			if !c.salvageHeaderless(pos, at-wal.TrailerSize(len(streams))) {
				c.rc.markCorrupt(d, streams...)
			}
			return
		}
	}
	c.rc.markAllCorrupt(d)
}

// isSingleWrite reports whether a single write lies between pos and at.
func (c *logScan) isSingleWrite(pos, at int64) bool {
	w, ok := wal.ParseWriteHeader(c.b, at, c.f.Gen)
	return ok && w.Seq == c.next+1
}

// salvageHeaderless applies the frames of a write whose header is corrupt. It reports whether all of them are intact.
func (c *logScan) salvageHeaderless(pos, trailer int64) bool {
	at := pos + wal.WriteHeaderBytes
	for at < trailer && trailer-at >= format.HeaderBytes {
		h, _, err := format.ParseFrame(c.b[at:trailer])
		if err != nil {
			return false
		}
		c.rc.Index.ApplyFramesLocked(c.f, at, c.b[at:at+h.Size()], c.next)
		at += h.Size()
	}
	return (at+7)&^7 == trailer
}
