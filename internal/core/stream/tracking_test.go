package stream

import (
	"bytes"
	"fmt"
	"maps"
	"reflect"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
)

func namedBatch(n core.NamedBatch) (record.Header, []byte) {
	var b record.Builder
	b.Reset(core.SessionOf(1), 0, 1)
	b.AddAll([]core.Record{{Value: []byte("a")}, {Value: []byte("b")}}, &n)
	data := b.Finish()
	h, _ := record.Parse(data)
	return h, data
}

func TestTrackingSurvivesTrimsAndCheckpoints(t *testing.T) {
	m := NewMemory()
	_, data := namedBatch(core.NamedBatch{Producer: "p", Last: 9})
	m.Append(&core.Entry{Index: 1, Epoch: 1, Kind: core.EntryBatch, Count: 2, Data: data})
	if err := record.CheckRecords(data, len(data)); err == nil {
		t.Error("a client may send a named batch of its own")
	}
	update := core.Tracking{Producers: []core.Tracked{{Name: "p", Value: 8}, {Name: "q", Value: 0}}, Offsets: []core.Tracked{{Name: "p", Value: 0}}}
	before, e := m.Clone(), legacyEntries(m, &update)[0]
	e.Index = 2
	m.Append(&e)
	m.Trim(2)
	restored, err := DecodeMemory(m.Encode())
	if err != nil || !bytes.Equal(restored.Encode(), m.Encode()) || !maps.Equal(restored.named, m.named) {
		t.Fatalf("the checkpoint does not round-trip: %v", err)
	}
	if got := fmt.Sprint(*restored.AllTracking(), *before.AllTracking()); got != "{[{p 9} {q 0}] [{p 0}]} {[{p 9}] []}" {
		t.Errorf("got %s", got)
	}
	if entries := legacyEntries(restored, &update); entries != nil {
		t.Errorf("a repeated update needs the entries %v", entries)
	}
	for after, want := range map[core.HighestID]Verdict{{ID: 9, Set: true}: New, {ID: 8, Set: true}: Mismatch, {ID: 10, Set: true}: Mismatch, {}: Mismatch} {
		h, data := namedBatch(core.NamedBatch{Producer: "p", After: after, Last: 20})
		if got := restored.CheckNamed(&h, data); got != want {
			t.Errorf("batch after %v: got %v, want %v", after, got, want)
		}
	}
}

func TestFullTableDropsTheOldestNames(t *testing.T) {
	m := NewMemory()
	for i := range core.TrackedMax + 1 {
		_, data := namedBatch(core.NamedBatch{Producer: fmt.Sprint(i), Last: 1})
		m.Append(&core.Entry{Index: core.Index(2*i + 1), Kind: core.EntryBatch, Data: data})
		e := legacyEntries(m, &core.Tracking{Offsets: []core.Tracked{{Name: fmt.Sprint(i)}, {Name: "busy", Value: uint64(i)}}})[0]
		e.Index = core.Index(2*i + 2)
		m.Append(&e)
	}
	all := m.AllTracking()
	if len(all.Producers) != core.TrackedMax*7/8 || len(all.Offsets) > core.TrackedMax {
		t.Errorf("got %d producers and %d offsets", len(all.Producers), len(all.Offsets))
	}
	if got := fmt.Sprint(m.Tracking(false, "0"), m.Tracking(false, "4096"), m.Tracking(false, "busy")); got != "{[] []} {[{4096 1}] [{4096 0}]} {[] [{busy 4096}]}" {
		t.Errorf("got %s", got)
	}
}

// A standby's tables also contain names that the primary has evicted, so they overflow at other times.
func TestUpdateDoesNotEvictItsOwnNames(t *testing.T) {
	m, index := NewMemory(), core.Index(0)
	update := func(from int) core.Tracking {
		var all []core.Tracked
		for i := from; i < from+core.TrackedMax; i++ {
			all = append(all, core.Tracked{Name: fmt.Sprintf("%05d", i), Value: 7})
		}
		u := core.Tracking{Producers: all, Offsets: all}
		for _, e := range legacyEntries(m, &u) {
			index++
			e.Index = index
			m.Append(&e)
		}
		return u
	}
	if full := update(100); legacyEntries(m, &full) != nil {
		t.Error("repeating an update that fills the tables needs an entry")
	}
	if want, got := update(0), m.Tracking(true, ""); !reflect.DeepEqual(got, want) {
		t.Errorf("got %d producers and %d offsets, want the %d of the update", len(got.Producers), len(got.Offsets), core.TrackedMax)
	}
}

// legacyEntries returns the entries for an update in a cluster that still evicts stored offsets.
func legacyEntries(m *Memory, update *core.Tracking) []core.Entry {
	entries, _ := m.TrackingEntries(&core.TrackRequest{Update: *update}, core.SafeDefaultsVersion-1)
	return entries
}

func TestFullTableKeepsItsOffsetsAndRefusesNewNames(t *testing.T) {
	m, index := NewMemory(), core.Index(0)
	name := func(i int) string { return fmt.Sprintf("%096d", i) }
	store := func(from, to int, offset uint64) *core.Error {
		var r core.TrackRequest
		for i := from; i < to; i++ {
			r.Update.Offsets = append(r.Update.Offsets, core.Tracked{Name: name(i), Value: offset})
		}
		entries, full := m.TrackingEntries(&r, core.SafeDefaultsVersion)
		for _, e := range entries {
			index++
			e.Index = index
			m.Append(&e)
		}
		return full
	}
	capacity := core.StoredOffsetsBytesMax / core.StoredOffsetBytes(name(0))
	for i := 0; i < capacity; i += 1024 {
		if err := store(i, i+1024, 1); err != nil {
			t.Fatal(err)
		}
	}
	if err := store(capacity-1, capacity+1, 2); err == nil || err.Kind != core.TooLarge {
		t.Errorf("a name beyond the limit got the error %v", err)
	}
	all := m.AllTracking().Offsets
	if len(all) != capacity || all[0].Value != 1 || all[capacity-1].Value != 2 {
		t.Errorf("got %d offsets, want %d, of which the last is updated", len(all), capacity)
	}
}
