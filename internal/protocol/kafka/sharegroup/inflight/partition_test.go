package inflight

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
)

var limits = Limits{Deliveries: 5, InFlight: 2000}

// shown writes ranges as "0-9x1 12x2": offsets and deliveries.
func shown(rs []Range) string {
	var out []string
	for _, r := range rs {
		s := fmt.Sprint(r.First)
		if r.Last != r.First {
			s += fmt.Sprint("-", r.Last)
		}
		if r.State != Acquired {
			s += fmt.Sprint("/", r.State)
		}
		out = append(out, s+fmt.Sprint("x", r.Deliveries))
	}
	return strings.Join(out, " ")
}

// log is a partition's batches, each of so many records.
func log(sizes ...int) (es []Extent) {
	at := core.Offset(0)
	for _, n := range sizes {
		es = append(es, Extent{First: at, Last: at + core.Offset(n) - 1})
		at += core.Offset(n)
	}
	return es
}

// fetch acquires as a fetch does: from the next offset on.
func fetch(p *Partition, member string, most int, exact bool, es []Extent) string {
	from, ok := p.Next()
	if !ok {
		return "full"
	}
	i := slices.IndexFunc(es, func(e Extent) bool { return e.Last >= from })
	if i < 0 {
		return ""
	}
	return shown(p.Acquire(&Ask{Member: member, Until: 30, From: from, Max: most, Exact: exact, Split: most}, es[i:]))
}

func settle(t *testing.T, p *Partition, member string, first, last core.Offset, as int8) {
	t.Helper()
	n, f := p.Acknowledge(member, []Acknowledgement{{first, last, []int8{as}}}, 60)
	if f != OK {
		t.Fatalf("%s acknowledges %d-%d: fault %d", member, first, last, f)
	}
	p.Saved(n)
}

func expect(t *testing.T, got, want string) {
	t.Helper()
	if got != want {
		t.Fatalf("got %q, want %q", got, want)
	}
}

func TestWholeBatchesAreAcquiredUnlessAskedExactly(t *testing.T) {
	p, es := New(limits, 0, nil), log(10, 10, 10)
	expect(t, fetch(p, "a", 7, false, es), "0-9x1")
	expect(t, fetch(p, "b", 4, true, es), "10-13x1")
	expect(t, fetch(p, "b", 11, false, es), "14-19x1 20-29x1")
	expect(t, fetch(p, "c", 10, false, es), "")
}

func TestWhatComesAgainLeavesRoomForNewRecords(t *testing.T) {
	p, es := New(limits, 0, nil), log(1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1)
	expect(t, fetch(p, "a", 8, true, es), "0-7x1")
	settle(t, p, "a", 0, 2, Accept)
	settle(t, p, "a", 3, 3, Release)
	settle(t, p, "a", 4, 7, Accept)
	expect(t, fetch(p, "a", 4, true, es), "3x2 8-10x1")
}

func TestWhatABatchHasBeyondTheLimitBelongsToIt(t *testing.T) {
	p, es := New(limits, 0, nil), log(10, 10)
	expect(t, fetch(p, "a", 3, true, es), "0-2x1")
	settle(t, p, "a", 1, 1, Release)
	expect(t, fetch(p, "b", 1, false, es), "1x2 3-9x1")
	expect(t, fetch(p, "b", 1, false, es), "10-19x1")
}

func TestManyNewRecordsComeInRangesOfBatches(t *testing.T) {
	p, es := New(limits, 0, nil), log(10, 10, 10, 10, 10)
	got := p.Acquire(&Ask{Member: "a", From: 0, Max: 500, Split: 15}, es)
	expect(t, shown(got), "0-19x1 20-39x1 40-49x1")
}

func TestReleasedRecordsComeInSmallerPartsAndThenAlone(t *testing.T) {
	p, es := New(limits, 0, nil), log(11)
	var got []string
	for range 12 {
		s := fetch(p, "a", 500, false, es)
		got = append(got, s)
		p.Release("a")
	}
	t.Log(strings.Join(got, ", "))
	expect(t, strings.Join(got[:4], ", "), "0-10x1, 0-10x2, 0-10x3, 0-4x4")
	for _, s := range got[4:9] {
		if strings.Contains(s, "-") || !strings.HasSuffix(s, "x5") {
			t.Errorf("got %q, not one record for the last time", s)
		}
	}
}

func TestWhatComesBackTooOftenIsArchived(t *testing.T) {
	p, es := New(Limits{Deliveries: 2, InFlight: 100}, 0, nil), log(1, 1)
	for range 2 {
		if s := fetch(p, "a", 1, true, es); s[:1] != "0" {
			t.Fatal(s)
		}
		p.Release("a")
	}
	if p.Start() != 1 {
		t.Errorf("the start is %d", p.Start())
	}
}

func TestALockExpiresUnlessItIsRenewed(t *testing.T) {
	p, es := New(limits, 0, nil), log(4)
	fetch(p, "a", 10, false, es)
	if _, f := p.Acknowledge("a", []Acknowledgement{{1, 2, []int8{Renew}}}, 60); f != OK {
		t.Fatal(f)
	}
	if next := p.Expire(29); next != 30 {
		t.Errorf("the next look is at %d", next)
	}
	if next := p.Expire(30); next != 60 {
		t.Errorf("the next look is at %d", next)
	}
	expect(t, fetch(p, "b", 10, false, es), "0x2 3x2")
	settle(t, p, "b", 0, 0, Accept)
	settle(t, p, "a", 1, 2, Accept)
}

func TestAcknowledgementsAreRefusedAsInKafka(t *testing.T) {
	p, es := New(limits, 0, nil), log(5, 5)
	fetch(p, "a", 5, false, es)
	for _, c := range []struct {
		member      string
		first, last core.Offset
		want        Fault
	}{
		{"b", 0, 4, NotHolding}, {"a", 0, 5, Invalid}, {"a", 7, 8, Invalid}, {"a", 0, 4, OK}, {"a", 0, 4, NotHolding},
	} {
		_, f := p.Acknowledge(c.member, []Acknowledgement{{c.first, c.last, []int8{Accept}}}, 0)
		if f != c.want {
			t.Errorf("%s %d-%d: fault %d, want %d", c.member, c.first, c.last, f, c.want)
		}
	}
	_, _, _, n := p.State()
	p.Saved(n)
	if _, f := p.Acknowledge("a", []Acknowledgement{{0, 4, []int8{Accept}}}, 0); f != OK || p.Start() != 5 {
		t.Errorf("a repetition: fault %d, the start is %d", f, p.Start())
	}
	for _, bad := range []Acknowledgement{{3, 2, []int8{1}}, {0, 1, nil}, {0, 2, []int8{1, 1}}, {0, 0, []int8{5}},
		{0, 0, []int8{-1}}, {0, 0, []int8{Renew}}} {
		if Check([]Acknowledgement{bad}, false) != Invalid {
			t.Errorf("%v is accepted", bad)
		}
	}
}

func TestAFullPartitionGivesOnlyWhatCameBack(t *testing.T) {
	p, es := New(Limits{Deliveries: 5, InFlight: 10}, 0, nil), log(6, 6, 6)
	expect(t, fetch(p, "a", 100, false, es), "0-11x1")
	expect(t, fetch(p, "a", 100, false, es), "full")
	settle(t, p, "a", 3, 4, Release)
	expect(t, fetch(p, "b", 100, false, es), "3-4x2")
	expect(t, fetch(p, "b", 100, false, es), "full")
}

func TestANewLeaderGivesAgainWhatWasNotSettled(t *testing.T) {
	p, es := New(limits, 0, nil), log(10, 10)
	fetch(p, "a", 20, false, es)
	settle(t, p, "a", 0, 1, Accept)
	settle(t, p, "a", 5, 6, Reject)
	settle(t, p, "a", 8, 8, Release)
	start, done, known, _ := p.State()
	expect(t, fmt.Sprint(start, " ", done, " ", shown(known)), "2 2 5-6/4x1 8/0x1")
	q := New(limits, start, known)
	if q.End() != 9 {
		t.Errorf("the end is %d", q.End())
	}
	expect(t, fetch(q, "b", 100, false, es), "2-4x1 7x1 8x2 9-19x1")
}

func TestRecordsThatAreGoneHoldNothingUp(t *testing.T) {
	p := New(limits, 0, nil)
	es := []Extent{{First: 5, Last: 9}, {First: 20, Last: 29, Hidden: true}, {First: 30, Last: 31}}
	got := p.Acquire(&Ask{Member: "a", From: 0, Max: 100, Split: 100, Until: 9}, es)
	expect(t, shown(got), "5-19x1 30-31x1")
	settle(t, p, "a", 5, 19, Accept)
	if p.Start() != 30 {
		t.Errorf("the start is %d", p.Start())
	}
	p.Truncated(31)
	settle(t, p, "a", 30, 31, Accept)
	if p.Start() != 32 {
		t.Errorf("the start is %d", p.Start())
	}
}

// TestEveryRecordIsInOnePlace compares a partition with a table of single records under random use.
func TestEveryRecordIsInOnePlace(t *testing.T) {
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 1))
		sizes := make([]int, 30)
		for i := range sizes {
			sizes[i] = 1 + random.IntN(12)
		}
		es := log(sizes...)
		p := New(Limits{Deliveries: 5, InFlight: 60}, 0, nil)
		holder, settled := map[core.Offset]string{}, map[core.Offset]bool{}
		for step := range 400 {
			member := string(rune('a' + random.IntN(4)))
			switch random.IntN(6) {
			case 0, 1:
				from, ok := p.Next()
				i := slices.IndexFunc(es, func(e Extent) bool { return e.Last >= from })
				if !ok || i < 0 {
					break
				}
				most := 1 + random.IntN(20)
				exact := random.IntN(2) == 0
				got := p.Acquire(&Ask{Member: member, From: from, Max: most, Exact: exact, Split: 10,
					Until: core.Time(step + 50)}, es[i:min(len(es), i+1+random.IntN(3))])
				n := 0
				for _, g := range got {
					for o := g.First; o <= g.Last; o++ {
						n++
						if settled[o] || holder[o] != "" {
							t.Fatalf("seed %d: %d was given to %s, but %q has it or it is settled", seed, o, member, holder[o])
						}
						holder[o] = member
					}
				}
				if exact && n > most {
					t.Fatalf("seed %d: %d records instead of %d", seed, n, most)
				}
			case 2, 3:
				acknowledgeSome(t, p, random, member, holder, settled)
			case 4:
				p.Release(member)
				for o, m := range holder {
					if m == member {
						delete(holder, o)
					}
				}
			case 5:
				start, _, known, _ := p.State()
				if random.IntN(8) == 0 {
					p = New(p.limits, start, known)
					clear(holder)
				}
			}
			for i := 1; i < len(p.runs); i++ {
				if p.runs[i].first != p.runs[i-1].last+1 {
					t.Fatalf("seed %d: a gap before %d", seed, p.runs[i].first)
				}
			}
		}
	}
}

func acknowledgeSome(t *testing.T, p *Partition, random *rand.Rand, member string, holder map[core.Offset]string,
	settled map[core.Offset]bool) {
	for o := p.Start(); o < p.End(); o++ {
		if random.IntN(3) == 0 || o < p.Start() {
			continue
		}
		as := int8(random.IntN(4))
		n, f := p.Acknowledge(member, []Acknowledgement{{o, o, []int8{as}}}, 0)
		if (f == OK) != (holder[o] == member) {
			t.Fatalf("%s acknowledges %d, which %q has: fault %d", member, o, holder[o], f)
		}
		if f != OK {
			continue
		}
		p.Saved(n)
		delete(holder, o)
		settled[o] = as != Release
	}
}
