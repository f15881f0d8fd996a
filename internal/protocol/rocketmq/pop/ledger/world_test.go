package ledger

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"trine/internal/core"
)

const (
	worldRecords = 300
	worldNodes   = 3
)

// world is a ledger's stream, which is written through several nodes and trimmed, and
// consumers who take, settle, forget to settle and try again, by one clock.
type world struct {
	fail    func(format string, args ...any)
	rng     *rand.Rand
	bug     string // planted
	calm    bool   // nobody forgets any more
	key     Key
	now     core.Stamp
	start   core.Offset
	log     [][]byte // from start on
	nodes   [worldNodes]*node
	id      uint64
	hands   map[core.Offset]hand
	settled map[core.Offset]bool
	refused int
	sums    int
}

// node is one copy of the ledger with the takes that it waits for.
type node struct {
	l     *Ledger
	takes map[uint64]*Take
}

// hand is who was told last that a record is his.
type hand struct {
	at, until core.Stamp
}

func (w *world) append(e []byte) { w.log = append(w.log, e) }

func (w *world) end() core.Offset { return w.start + core.Offset(len(w.log)) }

func torment(fail func(string, ...any), seed uint64, bug string) *world {
	w := &world{fail: fail, rng: rand.New(rand.NewPCG(seed, 1)), bug: bug, now: 1000,
		key: Key{"g", 7}, hands: map[core.Offset]hand{}, settled: map[core.Offset]bool{}}
	for i := range w.nodes {
		w.nodes[i] = &node{New(0), map[uint64]*Take{}}
	}
	for range 3000 {
		w.step()
	}
	w.calm = true
	for range 6000 {
		w.step()
	}
	w.compare()
	if l := w.nodes[0].l; len(w.settled) != worldRecords || l.Low(w.key) != worldRecords {
		fail("%d records of %d were settled after a calm time, all below %d", len(w.settled), worldRecords,
			l.Low(w.key))
	}
	return w
}

func (w *world) step() {
	n := w.nodes[w.rng.IntN(worldNodes)]
	switch x := w.rng.IntN(100); {
	case x < 50:
		w.read(n)
	case x < 70:
		w.take(n)
	case x < 90:
		w.now += core.Stamp(w.rng.IntN(30))
	case x < 94:
		w.extend()
	case x < 98 || w.calm:
		w.trim(n)
	default: // a node begins anew
		*n = node{New(w.start), map[uint64]*Take{}}
	}
}

// read lets a node apply some entries.
func (w *world) read(n *node) {
	for range w.rng.IntN(8) {
		at := n.l.At()
		if at < w.start {
			*n = node{New(w.start), map[uint64]*Take{}}
			return
		}
		if at == w.end() {
			return
		}
		out, ok := n.l.Apply(at, w.log[at-w.start])
		if !ok {
			w.fail("entry %d cannot be read", at)
		}
		t := n.takes[out.ID]
		if out.ID == 0 || t == nil {
			continue
		}
		delete(n.takes, out.ID)
		if !out.Taken {
			w.refused++
		}
		if out.Taken || w.bug == "refused" {
			w.took(t)
		}
	}
}

// took is what a consumer does who is told that records are his: settle some.
func (w *world) took(t *Take) {
	if w.now >= t.Until {
		return // too late: they may be another's
	}
	all := t.New
	for _, h := range t.Again {
		all = append(all, h.Offset)
	}
	var done []Held
	for _, o := range all {
		if w.settled[o] {
			w.fail("record %d was settled and came again", o)
		}
		if h := w.hands[o]; t.At < h.until || t.At == h.at {
			w.fail("record %d was taken at %d, held since %d until %d", o, t.At, h.at, h.until)
		}
		w.hands[o] = hand{t.At, t.Until}
		if w.calm || w.rng.IntN(3) > 0 {
			done = append(done, Held{o, t.At})
			w.settled[o] = true
		}
	}
	if len(done) > 0 {
		w.append(Settle(w.key, done))
	}
	if w.bug == "forgotten" && len(done) > 0 {
		w.log = w.log[:len(w.log)-1]
	}
}

func (w *world) take(n *node) {
	if !n.l.Whole() {
		return
	}
	w.id++
	t := &Take{Key: w.key, ID: w.id, From: n.l.Next(w.key), At: w.now,
		Until: w.now + 1 + core.Stamp(w.rng.IntN(60))}
	hs, _ := n.l.Held(w.key, w.now, true, 1+w.rng.IntN(5))
	for _, h := range hs {
		if h.Until > w.now {
			w.fail("record %d is due at %d, not at %d", h.Offset, h.Until, w.now)
		}
		if h.At < w.now {
			t.Again = append(t.Again, h.Held)
		}
	}
	t.Next = max(t.From, 0)
	for range w.rng.IntN(6) {
		if t.Next < worldRecords {
			t.New = append(t.New, t.Next)
			t.Next++
		}
	}
	n.takes[w.id] = t
	w.append(t.Encode())
}

// extend gives somebody who holds a record more time, as he asked through any node.
func (w *world) extend() {
	o := core.Offset(w.rng.IntN(worldRecords))
	h := w.hands[o]
	if w.settled[o] || h.until <= w.now {
		return
	}
	for _, n := range w.nodes { // he cannot know whether it is in time: then he holds it no longer
		if n.l.At() != w.end() {
			return
		}
	}
	e := Extend{Key: w.key, Held: Held{o, h.at}, Now: w.now, Until: w.now + 40}
	if h.at == w.now {
		return
	}
	w.hands[o] = hand{w.now, w.now + 40}
	w.append(e.Encode())
}

// trim has a node write a sum, and cuts what it stands for, now or later.
func (w *world) trim(n *node) {
	if !n.l.Whole() || n.l.At() < w.start+50 {
		return
	}
	w.sums++
	below := n.l.At()
	if w.bug == "trimmed early" {
		below += 5
	}
	for _, e := range n.l.Sum(uint64(w.sums)) {
		w.append(e)
		if w.rng.IntN(2) == 0 { // others write meanwhile
			w.append(Settle(Key{"other", 1}, nil))
		}
	}
	if w.rng.IntN(3) == 0 {
		return // he died before he trimmed
	}
	if below = min(below, w.end()); below > w.start {
		w.log = w.log[below-w.start:]
		w.start = below
	}
}

// compare brings all nodes to the end, where they must be the same.
func (w *world) compare() {
	var first [][]byte
	for i, n := range w.nodes {
		for n.l.At() < w.end() {
			w.read(n)
		}
		if !n.l.Whole() {
			w.fail("node %d read all and has no whole sum", i)
			return
		}
		sum := n.l.Sum(1)
		if i == 0 {
			first = sum
		}
		if !bytes.Equal(bytes.Join(sum, nil), bytes.Join(first, nil)) {
			w.fail("nodes 0 and %d differ", i)
		}
	}
}

func TestWhatIsSettledNeverComesAgainAndAllElseDoes(t *testing.T) {
	refused, sums := 0, 0
	for seed := range uint64(25) {
		w := torment(func(f string, a ...any) { t.Fatalf("seed %d: "+f, append([]any{seed}, a...)...) },
			seed, "")
		refused, sums = refused+w.refused, sums+w.sums
	}
	if refused < 500 || sums < 200 {
		t.Errorf("only %d takes were refused, and %d sums written", refused, sums)
	}
}

func TestPlantedBugsAreCaught(t *testing.T) {
	for _, bug := range []string{"refused", "forgotten", "trimmed early"} {
		caught := ""
		for seed := uint64(0); seed < 50 && caught == ""; seed++ {
			func() {
				defer func() { _ = recover() }()
				torment(func(f string, a ...any) {
					caught = fmt.Sprintf(f, a...)
					panic(caught)
				}, seed, bug)
			}()
		}
		if caught == "" {
			t.Errorf("the planted bug %q was not caught", bug)
		}
		t.Logf("%s: %s", bug, caught)
	}
}
