package sharegroup

import (
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/kafka/sharegroup/inflight"
	"trine/internal/protocol/kafka/sharegroup/store"
)

func TestResetAppliesWhileAFormerMemberHasASession(t *testing.T) {
	departures := map[string]func(*node){
		"hangs":        func(n *node) { n.expect(45_000, "") },
		"closes":       func(n *node) { n.End("g", "a") },
		"unsubscribes": func(n *node) { n.Next("g", "a", 1, nil, []Place{{}}) },
	}
	changes := map[string][]store.Op{"reset": {store.Begin}, "re-creation": {store.Delete, store.Begin}}
	for departure, depart := range departures {
		for change, ops := range changes {
			t.Run(departure+"/"+change, func(t *testing.T) {
				n := nodeWithRecords(t)
				n.Begin("g", "former", nil, nil)
				n.acknowledge("a", 0, 4, inflight.Accept)
				n.expect(0, "a: code 0")
				depart(n)
				n.expect(10, "")
				state := n.w.tell(&store.Question{Op: store.Read, Key: key}).State
				state.Start, state.Epoch = 2, state.Epoch+1
				for _, op := range ops {
					n.w.tell(&store.Question{Op: op, Key: key, State: state})
				}
				n.fetch("b")
				n.expect(0, "b: error 6")
				n.fetch("b")
				n.expect(0, "b: 2-4x1")
			})
		}
	}
}

func TestVerificationIsRepeatedUntilTheStoreResponds(t *testing.T) {
	n := nodeWithRecords(t)
	n.expect(6000, "")
	n.latency.store = 10 * core.Millisecond
	for _, step := range []struct {
		fault  store.Fault
		ms     core.Time
		output string
	}{{store.Elsewhere, 10, "b: 5-5x1"}, {store.Elsewhere, 0, "b: 6-6x1"}} {
		n.fault[store.Read] = step.fault
		n.produce(0, 1)
		n.fetch("b", func(q *Fetch) { q.Wait = 0 })
		n.expect(step.ms, step.output)
	}
	n.expect(10, "")
	n.fault[store.Read] = store.Missing
	n.fetch("b")
	n.expect(10, "b: error 6")
}

func TestPartitionThatOpensAfterTheLastSessionIsDropped(t *testing.T) {
	n := nodeWithRecords(t)
	n.End("g", "a")
	n.expect(0, "")
	n.fetch("b")
	n.End("g", "b")
	n.expect(0, "b: nothing")
	if len(n.parts) != 0 {
		t.Errorf("%d partitions are open without a session", len(n.parts))
	}
}
