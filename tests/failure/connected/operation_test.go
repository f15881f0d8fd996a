//go:build full

package connected

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// changeLimit bounds a change through a node that can serve clients. A silent node should delay a change by about the
// failure timeout of one second; the rest is for stalls of the machine. It is less than a suspension lasts.
const changeLimit = 12 * time.Second

// errContradiction marks the result of a probe whose node has confirmed something that contradicts the change.
var errContradiction = errors.New("contradiction")

// contradictedIf returns a probe's result.
func contradictedIf(contradicted bool, format string, args ...any) error {
	if !contradicted {
		return nil
	}
	return fmt.Errorf("%w: %s", errContradiction, fmt.Sprintf(format, args...))
}

// probe connects a client to a node, and returns a function that depends on the change. That function returns nil if
// the node knows the change, errContradiction if it does not, and any other error if it has confirmed nothing.
type probe func(node int) (act func() error, err error)

// withoutConnection is a probe that needs no preparation.
func withoutConnection(act func(node int) error) probe {
	return func(node int) (func() error, error) { return func() error { return act(node) }, nil }
}

// operation is a change that is made through the client's node during the disturbance.
type operation struct {
	change func(node int) error // is repeated after an error
	probe  probe                // optional
	slow   bool                 // the change includes waits of a client library, so changeLimit does not apply
	stores bool                 // the change stores a message, so it has to wait until a disk has space
}

// operate makes the change, and probes all nodes as soon as it is confirmed, and again after the disturbance.
func (c *cell) operate(op operation) {
	c.Helper()
	c.Enter(before)
	acts := map[int]func() error{}
	for _, node := range allNodes {
		if op.probe != nil {
			c.eventually(func() (err error) {
				acts[node], err = op.probe(node)
				return err
			})
		}
	}
	c.Enter(during)
	c.change(op)

	var probing sync.WaitGroup
	var results sync.Map // by node
	for node, act := range acts {
		probing.Go(func() {
			err := act()
			c.note("probe of node %d: %v", node, err)
			results.Store(node, err)
		})
	}
	answered := make(chan struct{})
	go func() { probing.Wait(); close(answered) }()
	select {
	case <-answered:
	case <-time.After(lasting): // a node may hold back its answer until the disturbance ends
	}
	c.Enter(after)

	nodesWhere := func(matches func(result any, answered bool) bool) any {
		var roles []string
		for node := range acts {
			if matches(results.Load(node)) {
				roles = append(roles, map[int]string{c.run.disturbed: "disturbed", c.run.healthy: "healthy", c.run.third: "third"}[node])
			}
		}
		return slices.Sorted(slices.Values(roles))
	}
	c.Await("silent nodes", func() any { return nodesWhere(func(_ any, answered bool) bool { return !answered }) }, "")
	c.Expect("contradicting nodes", nodesWhere(func(result any, _ bool) bool {
		err, _ := result.(error)
		return errors.Is(err, errContradiction)
	}), "")
	for node := range acts {
		c.Await("later probe", func() any {
			act, err := op.probe(node)
			if err == nil {
				err = c.bounded(act)
			}
			return err
		}, "ok")
	}
}

// bounded returns the result of a call, or an error if it takes longer than the cell's patience.
func (c *cell) bounded(call func() error) error {
	result := make(chan error, 1)
	go func() { result <- call() }()
	select {
	case err := <-result:
		return err
	case <-time.After(c.Patience):
		return fmt.Errorf("no response within %v", c.Patience)
	}
}

// change returns when the change is confirmed.
func (c *cell) change(op operation) {
	c.Helper()
	try := func() any {
		err := c.bounded(func() error { return op.change(c.client) })
		c.note("change through node %d: %v", c.client, err)
		return err
	}
	if c.client != c.run.offline && !(op.stores && c.run.column.full) {
		start := time.Now()
		c.Await("change", try, "ok")
		if took := time.Since(start); took > changeLimit && !op.slow {
			c.Expect("delay", took.Round(time.Millisecond), "at most "+changeLimit.String())
		}
		return
	}
	// The node may refuse the change, or answer only after the disturbance. A refused change may still take effect when
	// the node returns, so it is not repeated before that.
	if c.Advance(after); try() != nil {
		c.Enter(after)
		c.Await("change", try, "ok")
	}
}
