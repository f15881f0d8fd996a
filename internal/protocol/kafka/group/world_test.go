package group

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/front/statemachine"
	"trine/internal/front/statemachine/machinetest"
)

const (
	worldPlaces  = 6 // partitions that the members share
	worldMembers = 4
)

// world is one group and all that it meets, and members that do as Kafka's clients do.
type world struct {
	*machinetest.World
	fail    func(format string, args ...any)
	members []*worker
	tags    map[int32]string // of each generation: what its leader assigned
	newest  int32            // generation of which a member was told its share
	places  [worldPlaces]history
}

// history is what was committed for one partition.
type history struct {
	acked   int64   // last, -1: nothing
	maybe   []int64 // asked for since then, and refused or not answered
	handled int64   // records that members worked on: there are none between them left out
}

// assignsTwice is a bug that the group may have: each assignment of a generation counts.
const assignsTwice = "each assignment counts"

// digest is what a coordinator knows of committed offsets.
func digest(m statemachine.Machine) string {
	out := ""
	c := m.(*Coordinator)
	for _, name := range c.names() {
		g := c.groups[name]
		for _, p := range g.touched() {
			out += fmt.Sprintln(name, p, g.offsets[p].at, g.open[p])
		}
	}
	return out + fmt.Sprint(slices.Sorted(maps.Keys(c.spans)))
}

// torment plays one seed.
func torment(fail func(string, ...any), seed uint64, bug string) {
	w := &world{fail: fail, tags: map[int32]string{}}
	w.World = machinetest.New(seed, machinetest.Config{Fail: fail, Bug: bug, Digest: digest,
		New: func() statemachine.Machine { return New(Config{SessionMsMin: 1000}) },
		Events: func(e statemachine.Event) statemachine.Event {
			if w.World != nil && bug == assignsTwice {
				if g := w.group(); g != nil {
					g.assigned = 0
				}
			}
			return e
		}})
	for i := range w.places {
		w.places[i].acked = -1
	}
	for i := range worldMembers {
		m := &worker{w: w, name: fmt.Sprint("m", i)}
		if i == 0 {
			m.instance = kmsg.StringPtr("i0")
		}
		w.members = append(w.members, m)
	}
	for range 600 {
		w.step()
	}
	w.Calm = true
	for tries := 0; ; tries++ {
		for range 1000 {
			w.step()
		}
		why := w.unsettled()
		if why == "" {
			break
		}
		if tries == 10 {
			w.fail("after a calm time: %s", why)
		}
	}
	for _, m := range w.members {
		m.gone = true
	}
	for range 300 {
		w.step()
	}
	if g := w.group(); g != nil && g.state != Empty || w.Open() > 0 {
		w.fail("nobody is there, but the group is %s, with %d questions open", g.state, w.Open())
	}
}

func (w *world) group() *group { return w.Machine().(*Coordinator).get("g") }

// step is one thing that happens.
func (w *world) step() {
	if w.Rand.IntN(100) < 45 {
		w.members[w.Rand.IntN(len(w.members))].act()
	} else {
		w.Step()
	}
}

// unsettled says why the members do not share the work, or "".
func (w *world) unsettled() string {
	g := w.group()
	shared := 0
	for _, m := range w.members {
		if shared += len(m.share); g == nil || g.state != Stable || m.generation != g.generation {
			return fmt.Sprintf("%s is in generation %d of %+v", m.name, m.generation, g)
		}
	}
	if shared != worldPlaces {
		return fmt.Sprintf("the members have %d of %d partitions", shared, worldPlaces)
	}
	return ""
}

func TestNoGroupForgetsWhateverDies(t *testing.T) {
	for seed := range uint64(150) {
		torment(func(f string, args ...any) { t.Fatalf("seed %d: "+f, append([]any{seed}, args...)...) },
			seed, "")
	}
}

// TestPlantedBugsAreCaught runs the torment with a defect in it, which must not stay
// unseen for long: else what the torment shows is worth nothing.
func TestPlantedBugsAreCaught(t *testing.T) {
	missed := machinetest.Catches(150, append(slices.Clone(machinetest.Bugs), assignsTwice),
		func(seed uint64, bug string, fail func(string, ...any)) { torment(fail, seed, bug) })
	if len(missed) > 0 {
		t.Errorf("not caught: %q", missed)
	}
}
