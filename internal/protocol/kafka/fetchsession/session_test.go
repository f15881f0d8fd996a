package fetchsession

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"trine/internal/core"
)

func parts(n int) (ps []Part) {
	for i := range n {
		ps = append(ps, Part{Key: Key{Topic: "t", Index: int32(i)}, BytesMax: 1})
	}
	return ps
}

func open(c *Cache, now core.Time, n int) int32 {
	return c.Open(now, [16]byte{byte(now >> 8), byte(now), 1}, false, parts(n), make([]News, n))
}

func TestASessionThatRestsOrIsSmallerMakesWay(t *testing.T) {
	var c Cache
	var ids []int32
	for i := range sessionsMax {
		id := open(&c, core.Time(i)+1, 2)
		if id == 0 {
			t.Fatalf("no room for session %d", i)
		}
		ids = append(ids, id)
	}
	if open(&c, 2000, 100) != 0 {
		t.Error("one that is new itself made way")
	}
	later := restMax + 2000
	for _, id := range ids[1:] {
		if _, f := c.Next(later, id, 1, false, nil, nil); f != OK {
			t.Fatal(f)
		}
	}
	if open(&c, later, 1) == 0 || c.Has(ids[0]) {
		t.Error("one that rests did not make way")
	}
	if open(&c, later, 2) != 0 {
		t.Error("one made way for another of its size")
	}
	if open(&c, later, 3) == 0 || len(c.sessions) != sessionsMax {
		t.Errorf("none made way for a larger one; there are %d", len(c.sessions))
	}
}

func TestSessionsHoldABoundedNumberOfPartitions(t *testing.T) {
	var c Cache
	for i := range partsMax/RequestMax - 1 {
		open(&c, core.Time(i)+1, RequestMax)
	}
	wide := open(&c, 11, RequestMax-10)
	if open(&c, 12, 11) != 0 {
		t.Error("there is room for more than there may be")
	}
	if open(&c, 13, 10) == 0 {
		t.Error("there is no room for what there may be")
	}
	more := []Part{{Key: Key{Topic: "u"}}}
	if all, f := c.Next(14, wide, 1, false, more, nil); f != OK || len(all) != RequestMax-9 || c.Has(wide) {
		t.Error("sessions grew beyond the bound", f, len(all))
	}
	if c.parts != partsMax-RequestMax+10 {
		t.Error(c.parts, "partitions are counted")
	}
}

func TestASessionDoesNotGrowBeyondWhatARequestMayName(t *testing.T) {
	var c Cache
	id := open(&c, 1, RequestMax)
	more, gone := []Part{{Key: Key{Topic: "u"}}}, []Key{{Topic: "t"}}
	if all, f := c.Next(2, id, 1, false, more, gone); f != OK || len(all) != RequestMax {
		t.Error("one comes and one goes:", f, len(all))
	}
	more[0].Index = 1
	if all, f := c.Next(3, id, 2, false, more, nil); f != NotFound || all != nil || c.Has(id) || c.parts != 0 {
		t.Error("one too many:", f, len(all), c.parts)
	}
}

// TestAClientThatHearsNewsOnlyKnowsAll plays a client against a node whose partitions
// change at random: after each answer the client knows what a full one would say.
func TestAClientThatHearsNewsOnlyKnowsAll(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var c Cache
		type state struct{ committed, start core.Offset }
		truth, known := map[Key]state{}, map[Key]state{}
		wants := map[Key]core.Offset{}
		news := func(ps []Part) (out []News) {
			for _, p := range ps {
				s := truth[p.Key]
				out = append(out, News{Committed: s.committed, Start: s.start,
					Data: p.From < s.committed})
			}
			return out
		}
		first := parts(rapid.IntRange(1, 5).Draw(t, "first"))
		for _, p := range first {
			wants[p.Key] = 0
		}
		id := c.Open(1, [16]byte{7}, false, first, news(first))
		for _, p := range first {
			known[p.Key] = truth[p.Key]
		}
		for epoch := range int32(rapid.IntRange(1, 20).Draw(t, "requests")) {
			for range rapid.IntRange(0, 3).Draw(t, "changes") {
				k := Key{Topic: "t", Index: rapid.Int32Range(0, 7).Draw(t, "changed")}
				s := truth[k]
				s.committed += core.Offset(rapid.IntRange(0, 2).Draw(t, "more"))
				s.start = min(s.committed, s.start+core.Offset(rapid.IntRange(0, 1).Draw(t, "less")))
				truth[k] = s
			}
			var changed []Part
			var gone []Key
			for i := range int32(8) {
				k := Key{Topic: "t", Index: i}
				switch rapid.IntRange(0, 5).Draw(t, fmt.Sprint("what of ", i)) {
				case 0:
					from := core.Offset(rapid.IntRange(0, 5).Draw(t, "from"))
					if _, ok := wants[k]; !ok {
						delete(known, k)
					}
					wants[k] = from
					changed = append(changed, Part{Key: k, From: from})
				case 1:
					if _, ok := wants[k]; ok && len(wants) > 1 {
						gone = append(gone, k)
						delete(wants, k)
						delete(known, k)
					}
				}
			}
			all, f := c.Next(core.Time(epoch), id, epoch+1, false, changed, gone)
			if f != OK || len(all) != len(wants) {
				t.Fatal(f, all, wants)
			}
			for _, p := range all {
				if from, ok := wants[p.Key]; !ok || from != p.From {
					t.Fatal(p, from, ok)
				}
			}
			ns, tell := news(all), make([]bool, len(all))
			if !c.Tell(id, epoch+1, ns, tell) {
				t.Fatal("the session is not known")
			}
			for i, p := range all {
				if tell[i] {
					known[p.Key] = state{ns[i].Committed, ns[i].Start}
				} else if ns[i].Data {
					t.Fatal("records are kept from the client")
				}
			}
			for k := range wants {
				if known[k] != truth[k] {
					t.Fatalf("%v: the client knows %v, it is %v", k, known[k], truth[k])
				}
			}
			checkOrder(t, c.sessions[id], all, ns)
		}
		if _, f := c.Next(1, id, 99, false, nil, nil); f != InvalidEpoch {
			t.Fatal(f)
		}
		if _, f := c.Next(1, id+1, 1, false, nil, nil); f != NotFound {
			t.Fatal(f)
		}
		next := c.sessions[id].next
		if _, f := c.Next(1, id, next, true, nil, nil); f != InvalidKey {
			t.Fatal(f)
		}
		if _, f := c.Next(1, id, next, false, nil, slices.Collect(maps.Keys(wants))); f != OK ||
			c.Has(id) || c.parts != 0 {
			t.Fatal("a session without partitions goes on", f, c.parts)
		}
	})
}

// checkOrder: who got records comes after all who got none.
func checkOrder(t *rapid.T, s *session, all []Part, ns []News) {
	served := map[Key]bool{}
	for i, p := range all {
		served[p.Key] = ns[i].Data
	}
	last := false
	for _, k := range s.order {
		if last && !served[k.Key] {
			t.Fatal("who got records comes before who got none")
		}
		last = last || served[k.Key]
	}
}
