package ledger

import (
	"encoding/binary"

	"trine/internal/core"
	"trine/internal/core/wire"
)

const version = 1

// The kinds of entries.
const (
	kindTake = 1 + iota
	kindSettle
	kindExtend
	kindSeek
	kindForget
	kindSum
	kindImport
)

// Key names a queue: a stream as one group consumes it.
type Key struct {
	Group  string
	Stream core.StreamID
}

// Held names a record in somebody's hands. At is when it was taken; no two takings
// of a record have the same.
type Held struct {
	Offset core.Offset
	At     core.Stamp
}

// Take takes records, as the taker saw them.
type Take struct {
	Key
	ID        uint64        // the taker's own: Outcome gives it back
	From      core.Offset   // Next as he saw it, -1: a queue that is not known yet
	Next      core.Offset   // from here on nothing was looked at
	Epoch     core.Epoch    // in which Next is valid; 0: not known
	New       []core.Offset // taken for the first time, ascending, below Next
	Again     []Held        // and those whose time had passed, ascending
	At, Until core.Stamp
	Same      bool   // Again is the same attempt, of one who did not get the answer: not counted
	Attempt   string // by which he may say so
}

// Extend gives one who holds a record another time.
type Extend struct {
	Key
	Held
	Now   core.Stamp // the new At
	Until core.Stamp
	// Uncounted excludes the current delivery from the count.
	Uncounted bool
}

// Seek has a queue go on elsewhere. What is held from there on is not, since other
// records may stand there by now.
type Seek struct {
	Key
	From  core.Offset // Next as it was seen, Anywhere: whatever it is, and nothing is held any more
	Next  core.Offset
	Epoch core.Epoch
}

// Anywhere stands for any Next.
const Anywhere core.Offset = -2

func begin(kind byte) []byte { return []byte{version, kind} }

func (k *Key) append(b []byte) []byte {
	return binary.AppendUvarint(appendText(b, k.Group), uint64(k.Stream))
}

func appendText(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

func appendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}

func appendHeld(b []byte, hs []Held) []byte {
	b = binary.AppendUvarint(b, uint64(len(hs)))
	last := Held{}
	for _, h := range hs {
		b = binary.AppendVarint(b, int64(h.Offset-last.Offset))
		b = binary.AppendVarint(b, int64(h.At-last.At))
		last = h
	}
	return b
}

// Encode gives the entry's bytes.
func (t *Take) Encode() []byte {
	b := binary.AppendUvarint(begin(kindTake), t.ID)
	b = t.Key.append(b)
	b = binary.AppendVarint(b, int64(t.From))
	b = binary.AppendVarint(b, int64(t.Next))
	b = binary.AppendVarint(b, int64(t.Epoch))
	b = binary.AppendVarint(b, int64(t.At))
	b = binary.AppendVarint(b, int64(t.Until))
	b = appendText(appendBool(b, t.Same), t.Attempt)
	b = binary.AppendUvarint(b, uint64(len(t.New)))
	last := core.Offset(0)
	for _, o := range t.New {
		b = binary.AppendVarint(b, int64(o-last))
		last = o
	}
	return appendHeld(b, t.Again)
}

// Settle gives the entry that settles records for good.
func Settle(k Key, hs []Held) []byte { return appendHeld(k.append(begin(kindSettle)), hs) }

// Encode gives the entry's bytes.
func (e *Extend) Encode() []byte {
	b := appendHeld(e.Key.append(begin(kindExtend)), []Held{e.Held})
	b = binary.AppendVarint(binary.AppendVarint(b, int64(e.Now)), int64(e.Until))
	if e.Uncounted {
		b = append(b, 1)
	}
	return b
}

// Encode gives the entry's bytes.
func (s *Seek) Encode() []byte {
	b := binary.AppendVarint(s.Key.append(begin(kindSeek)), int64(s.From))
	return binary.AppendVarint(binary.AppendVarint(b, int64(s.Next)), int64(s.Epoch))
}

// Forget gives the entry that ends the queues of a group, or of a stream: the other
// half of k is empty.
func Forget(k Key) []byte { return k.append(begin(kindForget)) }

// input reads an entry.
type input struct{ wire.Reader }

func newInput(b []byte) *input { return &input{wire.NewReader(b)} }

func (in *input) key() Key {
	g := in.Text()
	return Key{g, core.StreamID(in.Uint())}
}

func (in *input) held() []Held {
	hs := make([]Held, in.Count(2))
	last := Held{}
	for i := range hs {
		last.Offset += core.Offset(in.Int())
		last.At += core.Stamp(in.Int())
		hs[i] = last
	}
	return hs
}

func (in *input) take() *Take {
	t := &Take{ID: in.Uint(), Key: in.key(), From: core.Offset(in.Int()),
		Next: core.Offset(in.Int()), Epoch: core.Epoch(in.Int()), At: core.Stamp(in.Int()),
		Until: core.Stamp(in.Int()), Same: in.Byte() == 1, Attempt: in.Text()}
	t.New = make([]core.Offset, in.Count(1))
	last := core.Offset(0)
	for i := range t.New {
		last += core.Offset(in.Int())
		t.New[i] = last
	}
	t.Again = in.held()
	return t
}
