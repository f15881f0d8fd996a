package txn

import (
	"maps"
	"slices"

	"trine/internal/core"
)

type (
	// Describe asks for one id: Description answers, without an ID if it is not known.
	Describe struct{}
	// List asks for all that fit: []Description answers, by id.
	List struct {
		Producers []int64 // nil: any
		States    []State // nil: any
		OverMs    int64   // begun longer ago than that; negative: any
		Fits      func(id string) bool
	}
)

// Description is an id as tools show it.
type Description struct {
	ID         string
	State      State
	Producer   int64
	Epoch      int16
	TimeoutMs  int32
	Started    core.Stamp // -1: nothing was begun
	Partitions []Partition
}

func (c *Coordinator) describe(id string) Description {
	t := c.ids[id]
	if t == nil {
		return Description{}
	}
	s := t.current()
	d := Description{ID: id, State: s.state, Producer: s.producer, Epoch: s.epoch, TimeoutMs: s.timeoutMs,
		Started: s.started, Partitions: s.partitions}
	if s.state.prepared() && !t.marking {
		d.Partitions = t.left
	}
	return d
}

func (c *Coordinator) list(now core.Now, q *List) []Description {
	out := []Description{}
	for _, id := range slices.Sorted(maps.Keys(c.ids)) {
		t := c.status(id)
		switch {
		case q.Producers != nil && !slices.Contains(q.Producers, t.producer),
			q.States != nil && !slices.Contains(q.States, t.state),
			q.OverMs >= 0 && int64(now.Wall-t.started) <= q.OverMs,
			q.Fits != nil && !q.Fits(id):
			continue
		}
		out = append(out, c.describe(id))
	}
	return out
}

// transientStates are states that Kafka's tools may filter by, and that no transaction is ever in here.
var transientStates = []string{"Dead", "PrepareEpochFence"}

// KnownState reports whether Kafka has a transaction state with this name.
func KnownState(name string) bool {
	return slices.Contains(stateNames[:], name) || slices.Contains(transientStates, name)
}

// StateOf returns the state with a name.
func StateOf(name string) (State, bool) {
	i := slices.Index(stateNames[:], name)
	return State(i), i >= 0
}
