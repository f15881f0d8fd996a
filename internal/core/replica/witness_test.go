package replica

import (
	"fmt"
	"testing"
	"testing/cryptotest"

	"trine/internal/core"
)

// withWitness stands for three disks of which the third is a witness's.
const withWitness = -3

// hasWitness makes a disk a witness's, before anything was said to it.
func (w *world) hasWitness(d core.DiskID) {
	w.witness = d
	w.cat.now.Witnesses = []core.DiskID{d}
	w.cat.queue = nil
	w.cat.publish()
}

// witnesses applies an entry on the witness, which must have nothing of anybody's.
func (n *node) witnesses(e *core.Entry) {
	if e.Kind != core.EntryMembers && (e.Kind != core.EntryEmpty || len(e.Data) > 0) {
		n.w.failf("the witness has entry %d of kind %d with %d bytes", e.Index, e.Kind, len(e.Data))
	}
	n.applied++
}

// TestAnyOneOfTwoCopiesAndAWitnessMayDie ends one process after the other, each once the last is back
// and has caught up: the others go on, and nothing that was committed is lost.
func TestAnyOneOfTwoCopiesAndAWitnessMayDie(t *testing.T) {
	for s := uint64(1); s <= uint64(*seeds); s++ {
		t.Run(fmt.Sprint("seed ", s), func(t *testing.T) {
			cryptotest.SetGlobalRandom(t, s)
			inTurn(t, s, "")
		})
	}
}

func inTurn(t testing.TB, s uint64, bug string) {
	w := newWorld(t, s, core.Majority(3), 3, func(c *Config) {
		c.QuietAfter, c.SleepAfter = core.Second, core.Second
		c.MessageBytesMax, c.InflightBytesMax, c.TailBytesMax = 2000, 8000, 20000
		c.Witness = c.Self == 3
		switch bug {
		case "its vote counts while both copies live":
			c.Failed = func(core.DiskID) bool { return true }
		case "it leads":
			c.Witness = false
		}
	})
	w.hasWitness(3)
	w.trace, w.bug = *seed != 0, bug
	w.slow = []core.Time{1, 5, 30}[w.rng.IntN(3)] * core.Millisecond
	w.busy(core.Second)
	for range 12 {
		n := w.nodes[w.rng.IntN(3)]
		n.crash()
		w.goesOn(n)
		w.busy(w.upTo(3 * core.Second))
		delete(w.failed, n.disk)
		n.restart()
		w.whole()
		w.busy(w.upTo(core.Second))
	}
	w.heal()
	w.converge()
}

func (w *world) busy(d core.Time) {
	for end := w.now + d; w.now < end; w.step() {
		w.load()
	}
}

// goesOn waits until the others have committed something new without n, of which they hear that
// it failed, or not.
func (w *world) goesOn(n *node) {
	top, since := w.top(), w.now
	heard := w.now + w.upTo(core.Second)
	if w.chance(0.2) {
		heard = 1 << 60
	}
	for w.top() <= top+3 {
		if w.now >= heard {
			w.failed[n.disk] = true
		}
		w.load()
		for _, o := range w.nodes { // as the shard does when a leader is lost
			if o.up && o.disk != w.witness && w.now-since > 200*core.Millisecond && w.chance(0.01) && w.leader() == nil {
				o.copy.Forget(w.now, n.disk)
				o.copy.Campaign(w.now)
			}
		}
		if w.step(); w.now-since > 15*core.Second {
			for _, o := range w.nodes {
				if o.up {
					w.t.Logf("disk %d: %+v", o.disk, o.copy.Status())
				}
			}
			w.failf("without disk %d nothing is committed for 15 s", n.disk)
		}
	}
}

// whole waits until the leader can do without any one other again.
func (w *world) whole() {
	for since := w.now; ; w.step() {
		w.load()
		l := w.leader()
		lone := l != nil && l.copy.Status().Lone && w.bug == ""
		if l != nil && l.copy.Status().Caught && !lone && w.now-since > core.Second/2 {
			return
		}
		if w.now-since > 30*core.Second {
			for _, o := range w.nodes {
				w.t.Logf("disk %d: %+v\n%+v", o.disk, o.copy.Status(), o.copy.Progress(w.now))
			}
			w.failf("the copy that came back is not caught up after 30 s")
		}
	}
}
