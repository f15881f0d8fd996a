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
	total, largest := 0, 0
	for e, work := c.NewEncoder([]byte("prefix")), 0; encoded == nil; total, largest = total+work, max(largest, work) {
		work, encoded = e.Next()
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
		if random.IntN(10) == 0 {
			if listed, want = set.list(), slices.Sorted(maps.Keys(model)); !slices.Equal(listed, want) {
				t.Fatalf("after change %d: got %v, want %v", i, listed, want)
			}
		}
	}
}
