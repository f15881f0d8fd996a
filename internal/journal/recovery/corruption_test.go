package recovery

import (
	"fmt"
	"testing"

	"trine/internal/core/varint"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/pack"
	"trine/internal/journal/wal"
)

func TestSalvageKeepsOnlyWhatFitsTogether(t *testing.T) {
	for _, c := range []struct {
		gens []uint64
		want string
	}{{[]uint64{4}, "1 0"}, {[]uint64{3, 4, 5}, "3 0"}, {[]uint64{1, 2, 4, 5}, "2 2"}, {[]uint64{1, 3}, "1 1"}} {
		var files []foundLog
		for _, gen := range c.gens {
			files = append(files, foundLog{h: wal.FileHeader{Gen: gen}})
		}
		left, free := newestContiguous(files)
		journaltest.Expect(t, fmt.Sprint("generations ", c.gens), fmt.Sprint(len(left), len(free)), c.want)
	}

	s := index.Stream{Parts: []format.Part{journaltest.PartOf(format.InLog, 1, 1, 3), journaltest.PartOf(format.InLog, 2, 4, 4), journaltest.PartOf(format.InLog, 3, 5, 6)}, Last: 6}
	s.Splice(journaltest.PartOf(format.InPack, 1, 3, 4))
	s.Splice(journaltest.PartOf(format.InPack, 1, 7, 8))
	journaltest.Expect(t, "spliced", fmt.Sprint(journaltest.PartsText(s.Parts), "; ", s.Last), "log 1-2, pack 3-4, log 5-6, pack 7-8; 8")

	directory := varint.Of(func(e *varint.Encoder) { e.Uint(1); pack.EncodeDescriptor(e, &s, format.Location{}, s.Parts, nil) })
	for i, c := range []struct{ b, want []byte }{
		{journaltest.Fields(directory, directory, "footer"), directory},
		{journaltest.Fields(directory, "other"), nil},
		{directory[:len(directory)-1], nil},
		{[]byte{1, 0, 1, 0}, nil},
	} {
		journaltest.ExpectBytes(t, fmt.Sprint("directory ", i), pack.SalvageDirectory(c.b), c.want)
	}
}
