package consumer

import (
	"strings"
	"testing"

	"trine/internal/core"
)

// live runs a group through a random life and returns what went wrong.
func live(seed uint64, plant string, loud bool) (bad string, w *world) {
	w = newWorld(seed, plant)
	w.loud = loud
	for range 150 {
		w.chance()
		if bad := w.wrong(); bad != "" {
			return bad, w
		}
		if w.r.IntN(12) == 0 {
			if bad := w.restart(); bad != "" {
				return bad, w
			}
		}
	}
	w.say("no more trouble")
	w.stale = nil
	for _, a := range w.agents {
		a.full = true // what a late request said of it may be old
	}
	for range 100 { // more than a session, so that everybody knows who is there
		w.now += 2 * core.Second
		w.expire()
		for _, a := range w.agents {
			a.step(false)
			if bad := w.wrong(); bad != "" {
				return bad, w
			}
		}
	}
	return w.settled(), w
}

// chance is one thing that happens.
func (w *world) chance() {
	w.now += core.Time(w.r.IntN(3000)) * core.Millisecond
	w.expire()
	var a *agent
	if len(w.agents) > 0 {
		a = w.agents[w.r.IntN(len(w.agents))]
	}
	switch n := w.r.IntN(100); {
	case n < 8 || a == nil:
		a := w.newAgent(w.r.IntN(3) == 0)
		if !a.classic && w.r.IntN(3) == 0 {
			a.instance = new("i" + a.id)
		}
	case n < 12 && !a.gone:
		a.leave()
		if a.instance != nil && w.r.IntN(3) > 0 { // its next run
			w.newAgent(false).instance = a.instance
		}
	case n < 14:
		a.paused = w.now + core.Time(w.r.IntN(80))*core.Second
	case n < 16:
		if a.topics = []string{"a", "b"}; w.r.IntN(2) == 0 {
			a.topics = a.topics[w.r.IntN(2):][:1]
		}
		if a.full = true; a.classic {
			a.epoch, a.asked = 0, false
		}
	case n < 19:
		w.topics.put([]string{"a", "b"}[w.r.IntN(2)], int32(w.r.IntN(6)))
	case n < 22 && len(w.stale) > 0:
		i := w.r.IntN(len(w.stale))
		w.say("a request arrives late")
		w.stale[i]()
	default:
		a.step(w.r.IntN(8) == 0)
	}
}

func (w *world) expire() {
	for _, late := range w.group.Expired(w.now) {
		if w.group.Member(late.ID) != nil {
			w.say("%s %s", late.ID, late.Why)
			ch := w.group.Begin(w.env())
			ch.Remove(late.ID)
			w.commit(ch)
		}
	}
}

// TestNoPartitionHasTwoReadersAndNoneIsForgotten lives through hundreds of groups whose members come, go, pause and
// lose answers, while topics change and coordinators start anew.
func TestNoPartitionHasTwoReadersAndNoneIsForgotten(t *testing.T) {
	for seed := range uint64(400) {
		if bad, _ := live(seed, "", false); bad != "" {
			_, w := live(seed, "", true)
			t.Fatalf("seed %d: %s\n%s\n%s", seed, bad, w.group.dump(&w.topics), strings.Join(w.trace[max(0, len(w.trace)-60):], "\n"))
		}
	}
}

// TestPlantedBugsAreCaught proves that the test above can fail.
func TestPlantedBugsAreCaught(t *testing.T) {
	for _, plant := range []string{"forgets what is revoked", "loads no states", "believes that everything is given up at once"} {
		found := 0
		for seed := range uint64(60) {
			if bad, _ := live(seed, plant, false); bad != "" {
				found++
			}
		}
		if found < 5 {
			t.Errorf("a group that %s goes wrong in %d of 60 lives", plant, found)
		}
	}
}
