package stream

import (
	"bytes"
	"encoding/binary"
	"testing"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// restored returns the memory that a replica has after it installs a checkpoint of m.
func restored(t interface{ Fatal(...any) }, m *Memory) *Memory {
	m, err := DecodeMemory(m.Clone().Encode())
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func TestInconsistentCheckpointsAreRejected(t *testing.T) {
	encode := func(values []int64, endings ...ending) []byte {
		b := []byte{version}
		for _, v := range values {
			b = binary.AppendVarint(b, v)
		}
		return wire.Append(b, NewMemory().added(&endings, new([]byte)))
	}
	one := []int64{0, 1, 7, 0, -1, 0, 0, 0, 0} // no epochs, the producer 7, no aborted transactions
	for name, c := range map[string]struct {
		data  []byte
		valid bool
	}{
		"ascending epochs":      {encode([]int64{2, 1, 1, 0, 2, 2, 0, 0, 0}), true},
		"equal epochs":          {encode([]int64{2, 1, 1, 0, 1, 2, 0, 0, 0}), false},
		"equal indexes":         {encode([]int64{2, 1, 1, 0, 2, 1, 0, 0, 0}), false},
		"negative index":        {encode([]int64{1, 1, -1, 0, 0, 0}), false},
		"highest epoch":         {encode([]int64{1, 1<<31 - 1, 1, 0, 0, 0}), true},
		"epoch too high":        {encode([]int64{1, 1 << 31, 1, 0, 0, 0}), false},
		"duplicate producer":    {encode([]int64{0, 2, 7, 0, -1, 0, 0, 0, 7, 0, -1, 0, 0, 0, 0}), false},
		"ascending aborts":      {encode([]int64{0, 0, 2, 7, 1, 2, 8, 0, 2}), true},
		"descending aborts":     {encode([]int64{0, 0, 2, 7, 1, 3, 8, 0, 2}), false},
		"marker":                {encode(one, ending{7, 0, 1}), true},
		"two markers":           {encode(one, ending{7, 0, 1}, ending{7, 1, 1}), false},
		"negative marker":       {encode(one, ending{7, -1, 1}), false},
		"marker of no client":   {encode(one, ending{8, 0, 1}), false},
		"idle time":             {append(encode(one), 6<<3|2, 1, 2), true},
		"too many idle times":   {append(encode(one), 6<<3|2, 2, 2, 2), false},
		"idle in a transaction": {append(encode([]int64{0, 1, 7, 0, 0, 0, 0, 0, 0}), 6<<3|2, 1, 2), false},
		"invalid field":         {append(encode(one), 0), false},
		"truncated":             {encode(one[:8]), false},
		"other version":         {append([]byte{version + 1}, encode(one)[1:]...), false},
	} {
		m, err := DecodeMemory(c.data)
		_, endsErr := EndsOf(&core.Checkpoint{Memory: c.data})
		if (err == nil) != c.valid || (endsErr == nil) != c.valid || c.valid && !bytes.Equal(m.Encode(), c.data) {
			t.Errorf("%s: got the errors %v and %v", name, err, endsErr)
		}
	}
	if _, err := DecodeMemory(nil); err == nil {
		t.Error("no data is accepted")
	}
	if ends, err := EndsOf(&core.Checkpoint{Next: 5}); err != nil || ends.Stable != 5 {
		t.Errorf("a checkpoint without producer state: got %+v; error: %v", ends, err)
	}
}

func TestMalformedEntriesAreIgnored(t *testing.T) {
	tracking := core.Tracking{Offsets: []core.Tracked{{Name: "n"}}}
	open := core.ManifestUpdate{Op: core.ManifestOpen, Directory: "d"}
	for _, e := range []core.Entry{RoleEntry{Revision: 3}.Entry(), {Kind: core.EntryTracking, Data: wire.Append(nil, tracking.Fields)},
		{Kind: core.EntryTier, Data: wire.Append(nil, open.Fields)}, {Kind: core.EntryTrim}, {Kind: core.EntryCleaned}} {
		m := NewMemory()
		e.Data = append(e.Data, 0)
		if m.Append(&e); m.Roles() != (Roles{}) || m.AllTracking() != nil || m.Manifest() != nil {
			t.Errorf("an entry of kind %d was applied: %+v", e.Kind, m)
		}
	}
}

func TestEnvelopeRoundTrips(t *testing.T) {
	for _, command := range []string{"", "command"} {
		data := Enclose(-5, 9, []byte(command))
		if id, seq, got, ok := Open(data); id != -5 || seq != 9 || string(got) != command || !ok {
			t.Errorf("got %d, %d, %q and %v", id, seq, got, ok)
		}
		for _, invalid := range [][]byte{data[:envelopeSize-1], append([]byte{2}, data[1:]...)} {
			if _, _, _, ok := Open(invalid); ok {
				t.Errorf("%x is accepted", invalid)
			}
		}
	}
}
