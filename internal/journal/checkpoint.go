package journal

import (
	"bytes"
	"encoding/binary"
	"errors"

	"trine/internal/core"
	"trine/internal/core/varint"
	"trine/internal/journal/vfs"
)

// readCheckpoint reads a stream's checkpoint from where it stands. Packs hold two copies, one
// behind the other.
func (j *Journal) readCheckpoint(id core.StreamID, where place) (*core.Checkpoint, error) {
	c, err := j.readCheckpointAt(id, where)
	var d *Damage
	if where.kind != inPack || !errors.As(err, &d) {
		return c, err
	}
	spare := j.spareCheckpoint(id, where)
	if spare == nil {
		return nil, err
	}
	if j.recovering {
		j.note(d)
	}
	return spare, nil
}

// spareCheckpoint looks behind a damaged checkpoint for its second copy; nil: there is none.
func (j *Journal) spareCheckpoint(id core.StreamID, where place) *core.Checkpoint {
	h, f, err := j.use(where.kind, where.file)
	defer j.release([]*handle{h})
	if err != nil {
		return nil
	}
	b, err := wholeFile(f, nil)
	if err != nil {
		return nil
	}
	key := binary.BigEndian.AppendUint64(nil, uint64(id))
	for at := int(where.pos) + 1; at < len(b); at++ {
		k := bytes.Index(b[at:], key)
		if k < 0 {
			return nil
		}
		at += k
		if h, data, err := ParseFrame(b[at:]); err == nil && h.Kind == NoteCheckpoint {
			c, _ := varint.DecodeCheckpoint(data)
			return c
		}
	}
	return nil
}

func (j *Journal) readCheckpointAt(id core.StreamID, where place) (*core.Checkpoint, error) {
	at := where.pos
	h, f, err := j.use(where.kind, where.file)
	defer j.release([]*handle{h})
	if err != nil {
		return nil, err
	}
	b := make([]byte, HeadBytes)
	if err := vfs.ReadFull(f, b, at); err != nil {
		return nil, &Damage{h.name, at, err}
	}
	size, err := f.Size()
	if err != nil {
		return nil, &Damage{h.name, at, err}
	}
	hd, err := ParseHead(b)
	if err == nil && hd.Size() > size-at {
		err = errors.New("truncated frame")
	}
	if err != nil {
		return nil, &Damage{h.name, at, err}
	}
	b = make([]byte, hd.Size())
	if err := vfs.ReadFull(f, b, at); err != nil {
		return nil, &Damage{h.name, at, err}
	}
	hd, data, err := ParseFrame(b)
	if err == nil && (hd.Stream != id ||
		hd.Kind != NoteCheckpoint && hd.Kind != NoteInstall && hd.Kind != NoteInstallTop) {
		err = errors.New("unexpected frame")
	}
	if err != nil {
		return nil, &Damage{h.name, at, err}
	}
	c, err := varint.DecodeCheckpoint(data)
	if err != nil {
		return nil, &Damage{h.name, at, err}
	}
	return c, nil
}
