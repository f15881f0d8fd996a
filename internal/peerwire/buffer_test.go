package peerwire

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"trine/internal/core"
	"trine/internal/core/pace"
)

// randomBytes returns n bytes that depend on n only.
func randomBytes(n int) []byte {
	b := make([]byte, n)
	rand.NewChaCha8([32]byte{byte(n), byte(n >> 8)}).Read(b)
	return b
}

func appendOf(payloads ...[]byte) *core.Replicate {
	m := &core.Replicate{Type: core.RepAppend}
	for _, p := range payloads {
		m.Entries = append(m.Entries, core.Entry{Kind: core.EntryBatch, Data: p})
	}
	return m
}

func TestBufferFramesReferencesAtAnyPosition(t *testing.T) {
	data := randomBytes(4 * ControlMax)
	size := rapid.OneOf(rapid.IntRange(1, 40), rapid.IntRange(referenceMin-2, referenceMin+2),
		rapid.IntRange(ControlMax-70, ControlMax), rapid.IntRange(1, len(data)))
	var b Buffer // reused, as on a connection
	rapid.Check(t, func(t *rapid.T) {
		defer b.Reset()
		var sent []core.Message
		for _, sizes := range rapid.SliceOfN(rapid.SliceOfN(size, 0, 4), 1, 4).Draw(t, "sizes") {
			var payloads [][]byte
			for _, n := range sizes {
				payloads = append(payloads, data[len(data)-n:])
			}
			m := core.Message(appendOf(payloads...))
			if rapid.Bool().Draw(t, "ends with a payload") && len(payloads) > 0 {
				m = &core.Request{Body: &core.Enter{Batch: payloads[0]}}
			}
			if err := b.Add(m); err != nil {
				t.Fatal(err)
			}
			sent = append(sent, m)
		}
		size, written := b.Len(), bytes.Join(b.Seal(Version, core.LaneControl), nil)
		got, frames := cutAll(t, written, core.LaneControl, len(written))
		if !reflect.DeepEqual(got, sent) {
			t.Fatal("the received messages differ from those sent")
		}
		if want := len(written) - (frames-len(sent))*HeaderSize; size != want {
			t.Fatalf("Len is %d, want %d", size, want)
		}
	})
}

func TestBufferRefersOnlyToLargeImmutablePayloads(t *testing.T) {
	large, small := randomBytes(referenceMin), randomBytes(referenceMin-1)
	read := func(a core.ReadAnswer) core.Message {
		return &core.Response{Body: &core.ReadDone{Parts: []core.ReadAnswer{a}}}
	}
	for name, c := range map[string]struct {
		m     core.Message
		parts int
	}{
		"large entry":     {appendOf(large), 3},
		"small entry":     {appendOf(small), 1},
		"catch-up":        {&core.Filled{Entries: appendOf(large).Entries}, 3},
		"delivery":        {&core.Lends{Lends: []core.Lend{{Record: core.Record{Value: large}}}}, 3},
		"read":            {read(core.ReadAnswer{Batches: [][]byte{large}}), 3},
		"borrowed read":   {read(core.ReadAnswer{Batches: [][]byte{large}, Lent: &core.Lent{}}), 1},
		"forwarded batch": {&core.Request{Body: &core.Enter{Batch: large}}, 1},
		"large batch":     {&core.Request{Body: &core.Enter{Batch: make([]byte, pace.LargeBytes)}}, 18}, // nine frames
	} {
		var b Buffer
		b.Add(c.m)
		if parts := b.Seal(Version, core.LaneBulk); len(parts) != c.parts {
			t.Errorf("%s: %d slices, want %d", name, len(parts), c.parts)
		}
	}
}

func TestBufferIsUnchangedByARejectedMessage(t *testing.T) {
	var b Buffer
	sent := []core.Message{appendOf(randomBytes(5000)), appendOf(randomBytes(6000))}
	b.Add(sent[0])
	mebibyte := make([]byte, 1<<20)
	if err := b.Add(appendOf(slices.Repeat([][]byte{mebibyte}, MessageMax>>20)...)); err == nil {
		t.Error("a message above the limit was accepted")
	}
	b.Add(sent[1])
	got, _ := cutAll(t, bytes.Join(b.Seal(Version, core.LaneBulk), nil), core.LaneBulk, 1000)
	if !reflect.DeepEqual(got, sent) {
		t.Error("the received messages differ from those accepted")
	}
}

func TestAssembledMessagesDoNotAliasTheirFrames(t *testing.T) {
	check := func(t require, m core.Message) {
		b, _ := AppendFrames(nil, Version, core.LaneBulk, m)
		got, _ := cutAll(t, b, core.LaneBulk, len(b)) // overwrites the frames
		if len(got) != 1 || !reflect.DeepEqual(got[0], m) {
			t.Fatalf("%T changed when its frames were overwritten", m)
		}
	}
	for kind := kindBeat; kind <= kindFillAck; kind++ {
		t.Run(fmt.Sprintf("%T", newMessage(kind)), rapid.MakeCheck(func(t *rapid.T) { check(t, drawMessage(t, kind)) }))
	}
	check(t, appendOf(randomBytes(keptLeast), randomBytes(10)))
	check(t, appendOf(randomBytes(BulkMax), randomBytes(10)))
	check(t, &core.Request{Body: &core.Question{Body: randomBytes(10)}})
}
