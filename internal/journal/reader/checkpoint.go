package reader

import (
	"bytes"
	"encoding/binary"
	"errors"

	"trine/internal/core"
	"trine/internal/core/varint"
	"trine/internal/journal/format"
	"trine/internal/journal/vfs"
)

// ReadCheckpoint reads a stream's checkpoint. In a pack, it falls back to the second copy.
func (rd *Reader) ReadCheckpoint(id core.StreamID, where format.Location) (*core.Checkpoint, error) {
	c, err := rd.readCheckpointAt(id, where)
	var d *format.CorruptionError
	if where.Kind != format.InPack || !errors.As(err, &d) {
		return c, err
	}
	spare := rd.secondCheckpoint(id, where)
	if spare == nil {
		return nil, err
	}
	rd.dir.WarnCorrupt(d)
	return spare, nil
}

// secondCheckpoint searches for the copy that follows a corrupt checkpoint. It returns nil if there is none.
func (rd *Reader) secondCheckpoint(id core.StreamID, where format.Location) *core.Checkpoint {
	h, f, err := rd.files.Acquire(where.Kind, where.File)
	defer rd.files.Release(h)
	if err != nil {
		return nil
	}
	b, err := format.ReadAll(f, nil)
	if err != nil {
		return nil
	}
	key := binary.BigEndian.AppendUint64(nil, uint64(id))
	for at := int(where.Pos) + 1; at < len(b); at++ {
		k := bytes.Index(b[at:], key)
		if k < 0 {
			return nil
		}
		at += k
		if h, data, err := format.ParseFrame(b[at:]); err == nil && h.Kind == format.NoteCheckpoint {
			c, _ := varint.DecodeCheckpoint(data)
			return c
		}
	}
	return nil
}

func (rd *Reader) readCheckpointAt(id core.StreamID, where format.Location) (*core.Checkpoint, error) {
	at := where.Pos
	h, f, err := rd.files.Acquire(where.Kind, where.File)
	defer rd.files.Release(h)
	if err != nil {
		return nil, err
	}
	b := make([]byte, format.HeaderBytes)
	if err := vfs.ReadFull(f, b, at); err != nil {
		return nil, format.Corrupt(h.Name, at, err)
	}
	size, err := f.Size()
	if err != nil {
		return nil, format.Corrupt(h.Name, at, err)
	}
	hd, err := format.ParseHeader(b)
	if err == nil && hd.Size() > size-at {
		err = errors.New("truncated frame")
	}
	if err != nil {
		return nil, format.Corrupt(h.Name, at, err)
	}
	b = make([]byte, hd.Size())
	if err := vfs.ReadFull(f, b, at); err != nil {
		return nil, format.Corrupt(h.Name, at, err)
	}
	hd, data, err := format.ParseFrame(b)
	if err == nil && (hd.Stream != id ||
		hd.Kind != format.NoteCheckpoint && hd.Kind != format.NoteInstall && hd.Kind != format.NoteInstallAbove) {
		err = errors.New("unexpected frame")
	}
	if err != nil {
		return nil, format.Corrupt(h.Name, at, err)
	}
	c, err := varint.DecodeCheckpoint(data)
	if err != nil {
		return nil, format.Corrupt(h.Name, at, err)
	}
	return c, nil
}
