package recovery

import (
	"errors"
	"fmt"
	"testing"

	"trine/internal/journal/datadir"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/wal"
)

// A pack describes its streams as of some write. Before that, only the bytes that a stream still uses matter.
func TestCorruptWriteThatAPackCoversDamagesOnlyItsUsers(t *testing.T) {
	here, elsewhere := []format.Part{{Kind: format.InLog, File: 2}}, []format.Part{{Kind: format.InLog, File: 3}, {Kind: format.InPack, File: 2}}
	for i, c := range []struct {
		s    index.Stream
		want bool
	}{
		{index.Stream{FileRefs: index.FileRefs{PackedSeq: 4}}, true},
		{index.Stream{FileRefs: index.FileRefs{PackedSeq: 5}}, false},
		{index.Stream{FileRefs: index.FileRefs{PackedSeq: 5}, Parts: here}, true},
		{index.Stream{FileRefs: index.FileRefs{PackedSeq: 5}, CatchUp: here}, true},
		{index.Stream{FileRefs: index.FileRefs{PackedSeq: 5}, CheckpointAt: format.Location{Kind: format.InLog, File: 2, Pos: 0}}, true},
		{index.Stream{FileRefs: index.FileRefs{PackedSeq: 5}, Parts: elsewhere, CatchUp: elsewhere, CheckpointAt: format.Location{Kind: format.InLog, File: 3, Pos: 0}}, false},
		{index.Stream{FileRefs: index.FileRefs{PackedSeq: 5}, CheckpointAt: format.Location{Kind: format.InPack, File: 2, Pos: 0}}, false},
	} {
		dir, idx := datadir.New(nil, "d", 0, nil), index.New(nil, index.Config{})
		c.s.ID = 1
		idx.PutLocked(&c.s)
		scan := logScan{rc: &recovery{Target: Target{Dir: dir, Index: idx}}, f: &wal.File{Gen: 2}}
		scan.markCorrupt(&format.CorruptionError{Err: errors.New("corrupt")}, 5, 1)
		journaltest.Expect(t, fmt.Sprint("stream ", i), fmt.Sprint(c.s.Corruption != "", c.s.Stored, len(dir.TakeWarnings()) == 0), fmt.Sprint(c.want, c.want, c.want))
	}
}
