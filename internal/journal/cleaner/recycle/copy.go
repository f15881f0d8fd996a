package recycle

import (
	"cmp"
	"slices"

	"trine/internal/core/varint"
	"trine/internal/journal/filecache"
	"trine/internal/journal/format"
	"trine/internal/journal/segment"
)

// copyAll copies the checkpoints and the live entries of all moves.
func (j *job) copyAll() error {
	for _, m := range j.moves {
		if m.cp {
			if err := j.copyCheckpoint(m); err != nil {
				return err
			}
		}
		for i := range m.runs {
			if m.runs[i].stays {
				continue
			}
			if err := j.copyRun(m, &m.runs[i]); err != nil {
				return err
			}
		}
	}
	return j.flushSegments()
}

// flushSegments flushes the written segments in parallel. One flush after another would take seconds for a wide topic.
func (j *job) flushSegments() error {
	var handles []*filecache.Handle
	for group := range slices.Chunk(j.flushes, max(j.rec.cfg.FlushesAtOnce, 1)) {
		handles = handles[:0]
		for _, n := range group {
			handles = append(handles, j.rec.files.Pin(format.InSegment, n))
		}
		if err := j.rec.files.SyncAll(handles, true); err != nil {
			return err
		}
	}
	if len(j.created) > 0 {
		return j.rec.dir.SyncSegmentDir()
	}
	return nil
}

func (j *job) copyCheckpoint(m *move) error {
	c, err := j.rec.reader.ReadCheckpoint(m.s.ID, m.cpAt)
	if d, ok := err.(*format.CorruptionError); ok {
		j.rec.index.MarkCorrupt(m.s.ID, d)
		if format.IsTransient(err) {
			return err
		}
		m.cp = false
		return nil
	}
	if err != nil {
		return err
	}
	h, b := format.Header{Stream: m.s.ID, Kind: format.NoteCheckpoint}, varint.EncodeCheckpoint(c)
	m.cpNew, err = j.pack.Add(h, b)
	if err == nil {
		_, err = j.pack.Add(h, b) // a second copy, because the stream's state depends on it
	}
	return err
}

// destination collects the entries of a run in a segment or a pack.
type destination interface {
	Add(h *format.Header, data []byte) error
	Finish() (format.Part, error)
}

func (j *job) copyRun(m *move, u *run) error {
	if !u.toSegment {
		return j.copyTo(j.pack.NewPart(), m, u)
	}
	out := segment.NewBuilder(j.rec.files, m.s.ID, j.rec.cfg.LargeBytes).Background().Unflushed()
	if u.into != nil {
		out.Continue(*u.into)
	}
	err := j.copyTo(out, m, u)
	j.created = append(j.created, out.Created()...)
	if u.result.Kind != 0 && (u.into == nil || u.result.End > u.into.End) {
		j.flushes = append(j.flushes, u.result.File)
	}
	return err
}

func (j *job) copyTo(out destination, m *move, u *run) (err error) {
	for i := range u.old {
		readErr := j.rec.reader.SalvagePart(m.s, &u.old[i], func(h *format.Header, data []byte) bool {
			if !u.catchUp {
				if !m.live.Needs(h) {
					return true
				}
				data = m.live.Shrink(h, data)
			}
			j.copied += format.HeaderBytes + int64(len(data))
			err = out.Add(h, data)
			return err == nil
		})
		if readErr != nil || err != nil {
			return cmp.Or(readErr, err)
		}
	}
	u.result, err = out.Finish()
	u.moved = err == nil
	return err
}
