package node

import (
	"context"
	"testing"

	"trine/internal/core"
)

// answered waits for one append.
type answered struct{ err chan error }

func (a *answered) Appended(_ uint64, _ core.Appended, err error) { a.err <- err }

// BenchmarkLoneAppend is what one message costs a node of its own, from the ask to the outcome,
// while nothing else is under way.
func BenchmarkLoneAppend(b *testing.B) {
	n, err := Start(context.Background(), Config{Node: 1, Dir: b.TempDir(), Listen: "127.0.0.1:0"})
	if err != nil {
		b.Fatal(err)
	}
	defer n.Close()
	made := make(chan *core.Stream, 1)
	n.Streams().Define(core.Definition{Name: "s", Policy: core.Single(core.FlushLazy)}, func(s *core.Stream, err error) {
		if err != nil {
			b.Error(err)
		}
		made <- s
	})
	s := <-made
	if s == nil {
		return
	}
	a := &answered{make(chan error, 1)}
	as := []core.Append{{Stream: s.ID, Ack: core.AckCommit, To: a,
		Records: []core.Record{{Stamp: -1, Value: make([]byte, 300)}}}}
	b.ReportAllocs()
	for b.Loop() {
		n.Work().Begin()
		n.Log().Append(as)
		n.Work().End(func() {})
		if err := <-a.err; err != nil {
			b.Fatal(err)
		}
	}
}
