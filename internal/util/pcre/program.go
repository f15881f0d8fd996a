package pcre

import "slices"

// statesMax limits the total size of a pattern's automata.
const statesMax = 4096

// direction is the change of the position when an automaton consumes a byte.
type direction int

const (
	forward  direction = 1
	backward direction = -1
)

type operation uint8

const (
	opAccept operation = iota
	opByte
	opAnchor
	opLookaround
	opFork
)

// state continues at next if its condition is true. A fork continues at both next and other.
type state struct {
	op          operation
	anchor      anchor
	next, other int
	lookaround  int // index in program.lookarounds
	bytes       byteSet
}

// automaton is a part of a program. It shares no states with the other parts.
type automaton struct {
	start     int
	direction direction
	restarts  bool // a match may begin at any position
}

// lookaround has two automata for the same subpattern.
type lookaround struct {
	probe   automaton // reads away from one position, and accepts if the subpattern matches there
	scan    automaton // reads the whole name in the other direction, and accepts at all such positions
	negated bool
}

// program is a compiled extended pattern.
type program struct {
	main        automaton
	lookarounds []lookaround
	states      []state
}

// compiler applies Thompson's construction to a syntax tree.
type compiler struct {
	*program
	indexes map[*node]int // in lookarounds; the copies of a repeated lookaround share one entry
}

func compileExtended(pattern string) (*program, error) {
	tree, err := parse(pattern)
	if err != nil {
		return nil, err
	}
	c := compiler{&program{}, map[*node]int{}}
	c.main = c.automaton(tree, forward, tree.floats())
	if c.overflowed() {
		return nil, tooLarge(pattern)
	}
	return c.program, nil
}

func (c *compiler) overflowed() bool { return len(c.states) > statesMax }

func (c *compiler) add(s state) int {
	c.states = append(c.states, s)
	return len(c.states) - 1
}

func (c *compiler) fork(next, other int) int {
	return c.add(state{op: opFork, next: next, other: other})
}

func (c *compiler) automaton(n *node, d direction, restarts bool) automaton {
	accept := c.add(state{op: opAccept})
	return automaton{start: c.emit(n, accept, d), direction: d, restarts: restarts}
}

// emit adds states that match n and continue at next, and returns the first of them. It adds at least one state, so
// statesMax also limits the time for compiling.
func (c *compiler) emit(n *node, next int, d direction) int {
	switch {
	case n.kind == byteNode:
		return c.add(state{op: opByte, bytes: n.bytes, next: next})
	case n.kind == anchorNode:
		return c.add(state{op: opAnchor, anchor: n.anchor, next: next})
	case n.kind == lookaroundNode:
		return c.add(state{op: opLookaround, lookaround: c.lookaround(n), next: next})
	case n.kind == choiceNode:
		start := c.emit(n.children[0], next, d)
		for _, child := range n.children[1:] {
			start = c.fork(start, c.emit(child, next, d))
		}
		return start
	case n.kind == repeatNode && n.max != 0:
		return c.repetition(n, next, d)
	case n.kind == sequenceNode && len(n.children) > 0:
		lastReadFirst := slices.Backward(n.children)
		if d == backward {
			lastReadFirst = slices.All(n.children)
		}
		for _, child := range lastReadFirst {
			next = c.emit(child, next, d)
		}
		return next
	}
	return c.fork(next, next) // n is empty
}

func (c *compiler) repetition(n *node, next int, d direction) int {
	start, body := next, n.children[0]
	if n.max == unbounded {
		start = c.fork(next, next)
		loop := c.emit(body, start, d)
		c.states[start].other = loop
	}
	for i := n.min; i < n.max && !c.overflowed(); i++ {
		start = c.fork(next, c.emit(body, start, d))
	}
	for i := 0; i < n.min && !c.overflowed(); i++ {
		start = c.emit(body, start, d)
	}
	return start
}

// lookaround compiles n if necessary, and returns its index.
func (c *compiler) lookaround(n *node) int {
	if index, ok := c.indexes[n]; ok {
		return index
	}
	body, d := n.children[0], forward
	if n.behind {
		d = backward
	}
	l := lookaround{probe: c.automaton(body, d, false), scan: c.automaton(body, -d, true), negated: n.negated}
	c.indexes[n] = len(c.lookarounds)
	c.lookarounds = append(c.lookarounds, l)
	return c.indexes[n]
}
