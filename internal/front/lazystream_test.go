package front

import (
	"slices"
	"testing"

	"trine/internal/core"
)

// broker takes appends; meanwhile is called once, as it takes the first of them.
type broker struct {
	Core
	meanwhile func()
	took      []uint64
}

type (
	streams struct{ Streams }
	log     struct {
		Log
		b *broker
	}
)

func (b *broker) Streams() Streams                                       { return streams{} }
func (b *broker) Log() Log                                               { return log{b: b} }
func (streams) Define(core.Definition, func(made *core.Stream, _ error)) {}

func (l log) Append(as []core.Append) {
	if do := l.b.meanwhile; do != nil {
		l.b.meanwhile = nil
		do()
	}
	for i := range as {
		l.b.took = append(l.b.took, as[i].Token)
	}
}

// TestWhatIsAppendedWhileTheStreamIsFoundComesBehindWhatWaited: of a consumer's offsets the last one counts.
func TestWhatIsAppendedWhileTheStreamIsFoundComesBehindWhatWaited(t *testing.T) {
	b, begun := &broker{}, 0
	s := NewLazyStream(b, core.Definition{Name: "s"}, nil, func() { begun++ })
	s.Append(core.Append{Token: 1})
	s.Append(core.Append{Token: 2})
	b.meanwhile = func() { s.Append(core.Append{Token: 3}) }
	s.Found(7)
	s.Found(7)
	s.Append(core.Append{Token: 4})
	if want := []uint64{1, 2, 3, 4}; !slices.Equal(b.took, want) || begun != 1 || s.ID() != 7 {
		t.Errorf("taken in the order %v, begun %d times for stream %d", b.took, begun, s.ID())
	}
}

// scriptedLog answers each read with the next of its answers, and records the offsets that were requested.
type scriptedLog struct {
	Core
	script *readScript
}

type readScript struct {
	Log
	answers []core.ReadAnswer
	from    []core.Offset
}

func (c scriptedLog) Log() Log { return c.script }

func (s *readScript) Read(r core.Read, done func([]core.ReadAnswer)) {
	s.from = append(s.from, r.Parts[0].From)
	done(s.answers[len(s.from)-1:])
}

func TestFollowRetriesFailedReadsAndSkipsTrimmedRecords(t *testing.T) {
	outOfRange := &core.Error{Kind: core.OutOfRange}
	script := &readScript{answers: []core.ReadAnswer{{Err: &core.Error{Kind: core.NoLeader}}, {Err: outOfRange, Start: 5},
		{Err: outOfRange, Start: 5}, {Committed: 9}}}
	pauses, next := 0, core.Offset(0)
	s := NewLazyStream(scriptedLog{script: script}, core.Definition{}, func(_ core.Time, do func(core.Now)) {
		pauses++
		do(core.Now{})
	}, nil)
	s.Follow(func() (core.Offset, bool) { return next, next < 9 }, func(a *core.ReadAnswer, trimmed bool) {
		if next = a.Committed; trimmed {
			next = a.Start
		}
	})
	if want := []core.Offset{0, 0, 5, 5}; !slices.Equal(script.from, want) || pauses != 2 {
		t.Errorf("read from %v with %d pauses, want %v with 2", script.from, pauses, want)
	}
}
