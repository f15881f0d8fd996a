package pack_test

import (
	"testing"

	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/journaltest/rig"
	"trine/internal/journal/pack"
)

func TestDirectorySurvivesTheLossOfTwoCopies(t *testing.T) {
	r := rig.New(t)
	store := pack.NewStore(r.Dir, r.Files)
	w, err := store.Create()
	r.Must(err)
	want := &pack.Directory{Data: []byte("directory"), Pos: format.FileHeaderBytes, Covered: 3, Seq: 9}
	p, err := w.Finish(want.Data, want.Covered, want.Seq)
	r.Must(err)
	name := r.Dir.FileName(format.FileID{Kind: format.InPack, Number: p.Number})
	r.Must(r.Faults.FlipAtRest(name, want.Pos, 0))
	got, err := store.ReadDirectory(p)
	r.Must(err)
	journaltest.Expect(t, "second copy", got, want)
	r.Must(r.Faults.FlipAtRest(name, want.Pos+int64(len(want.Data)), 0))
	_, err = store.ReadDirectory(p)
	journaltest.ExpectError(t, "no intact copy", err, "both copies")
	got, err = store.ReadDirectoryCopy(p)
	r.Must(err)
	journaltest.Expect(t, "separate copy", got, want)
}
