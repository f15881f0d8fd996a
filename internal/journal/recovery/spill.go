package recovery

import (
	"bytes"

	"trine/internal/core"
	"trine/internal/journal/datadir"
)

const (
	TailsShare = 4       // recovered entries may use Config.MemoryBytes divided by this
	spillShare = 8       // the same for the entries that wait to be spilled
	spillBytes = 8 << 20 // are moved to one file
)

// tailSpiller limits the memory of recovered tails. They can exceed what the previous process had in memory, because the
// checkpoints of unsynced streams are stored late. That process may also have had a higher limit.
type tailSpiller struct {
	dir          *datadir.Dir
	cfg          Config
	resident     int64
	pending      []tailEntry
	pendingBytes int64
	failed       bool
}

// add counts the last entry of a tail. This call or a later one may replace its data with equal bytes.
func (t *tailSpiller) add(tail *[]core.Entry) {
	cfg := &t.cfg
	if cfg.Spill == nil || cfg.MemoryBytes == 0 || t.failed {
		return
	}
	last := len(*tail) - 1
	switch e := &(*tail)[last]; {
	case t.resident+int64(e.Size()) <= cfg.MemoryBytes/TailsShare:
		t.resident += int64(e.Size())
	case e.Kind == core.EntryBatch:
		t.resident = cfg.MemoryBytes // a smaller entry would keep the buffer that it shares with this one
		t.pending, t.pendingBytes = append(t.pending, tailEntry{tail, last}), t.pendingBytes+int64(len(e.Data))
	default:
		e.Data = bytes.Clone(e.Data) // applied state may refer to it for long
	}
	if t.pendingBytes >= min(cfg.MemoryBytes/spillShare, spillBytes) {
		t.spill()
	}
}

// spill moves the pending entries to a file. If that fails they stay in memory, which may still suffice.
func (t *tailSpiller) spill() {
	data := make([][]byte, len(t.pending))
	for i, e := range t.pending {
		data[i] = (*e.tail)[e.i].Data
	}
	t.failed = t.dir.FreeAfter(t.pendingBytes) < t.dir.Reserve/2 // only checkpoints release the files, and they need space
	if !t.failed {
		t.failed = t.cfg.Spill(data) != nil
	}
	for i, e := range t.pending {
		(*e.tail)[e.i].Data = data[i]
	}
	t.pending, t.pendingBytes = nil, 0
}

// tailEntry refers to an entry of a tail that may still grow.
type tailEntry struct {
	tail *[]core.Entry
	i    int
}
