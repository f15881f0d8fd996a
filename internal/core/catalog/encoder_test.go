package catalog

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"trine/internal/core"
)

func TestEncoderWorksInSmallPieces(t *testing.T) {
	const count = 1000
	self := core.Peer{Node: 1, Disk: 1, Incarnation: 1}
	c := New(1, []core.Member{{Node: 1, Disk: 1, InSync: true}})
	c.Apply(1, Raise(core.Raise{To: core.ClusterVersion, New: true}))
	c.Apply(2, RegisterRun(self, Registration{Newest: core.ClusterVersion}))
	var changes []core.Change
	for i := range count {
		changes = append(changes, core.Change{Define: &core.Definition{Name: fmt.Sprint("s", i), Policy: core.Majority(1)}},
			core.Change{Key: fmt.Sprint("k", i), Value: make([]byte, 50), Expect: core.AnyRevision})
	}
	if err := Outcome("put", c.Apply(3, Put(self, changes))); err != nil {
		t.Fatal(err)
	}
	var encoded []byte
	total, largest, calls := 0, 0, 0
	for e, work := c.NewEncoder([]byte("prefix")), 0; encoded == nil; total, largest = total+work, max(largest, work) {
		work, encoded = e.Next()
		calls++
	}
	// Each call rounds down, and half of them add one unit.
	want := len(encoded)/bytesEncodedPerUnit + len(encoded)/bytesCopiedPerUnit + len(c.checkpoint().fields())*count/streamsScannedPerUnit
	if total < want-calls/2 || total > want+calls/2 || cap(encoded) != len(encoded) {
		t.Errorf("%d calls did %d units of work, want about %d; %d of %d bytes are used", calls, total, want, len(encoded), cap(encoded))
	}
	if largest > total/10 {
		t.Errorf("one piece has %d of %d units of work", largest, total)
	}
	rest, found := bytes.CutPrefix(encoded, []byte("prefix"))
	decoded, err := Decode(rest)
	if !found || err != nil {
		t.Fatalf("has the prefix: %v; error: %v", found, err)
	}
	if streams, documents := len(decoded.List("s")), len(decoded.Documents("k")); streams != count || documents != count {
		t.Errorf("decoded %d streams and %d documents, want %d of each", streams, documents, count)
	}
}

func TestIDSetStaysSortedAndKeepsEarlierLists(t *testing.T) {
	var set idSet
	var listed, want []core.StreamID
	model, random := map[core.StreamID]bool{}, rand.New(rand.NewPCG(1, 1))
	for i := range 5000 {
		id, in := core.StreamID(random.IntN(10+i/50)), random.IntN(3) > i/2000
		if set.set(id, in); in {
			model[id] = true
		} else {
			delete(model, id)
		}
		if !slices.Equal(listed, want) {
			t.Fatalf("change %d has modified an earlier list: got %v, want %v", i, listed, want)
		}
		if len(set.changed) > len(model) {
			t.Fatalf("after change %d: %d changes are pending in a set of %d", i, len(set.changed), len(model))
		}
		if random.IntN(10) == 0 {
			if listed, want = set.list(), slices.Sorted(maps.Keys(model)); !slices.Equal(listed, want) {
				t.Fatalf("after change %d: got %v, want %v", i, listed, want)
			}
		}
	}
}

func TestIDSetPostponesSortingUntilItIsRead(t *testing.T) {
	var set idSet
	for id := range core.StreamID(4) {
		set.add(id)
	}
	set.remove(0)
	if set.remove(1); len(set.changed) != 2 {
		t.Errorf("%d changes are pending, want the two removals", len(set.changed))
	}
}
