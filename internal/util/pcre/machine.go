package pcre

import "sync"

// stepsMax limits the states that one match visits. Each automaton runs at most once, and visits each of its states at
// most once per position, so a name of up to 255 bytes cannot exceed the limit. An MQTT topic can be longer.
const stepsMax = statesMax * 256

// machine is the reusable memory for one match.
type machine struct {
	program *program
	text    []byte
	steps   int

	// A lookaround's run interrupts another run, and uses these stacks above that run's entries.
	pending  []int // states to visit at the current position
	advanced []int // states to visit at the next position

	round   uint64            // identifies one position of one run
	visited [statesMax]uint64 // the last round that has visited each state

	results []lookaroundResult
	tables  []bool // memory for lookaroundResult.matches
}

type lookaroundResult struct {
	probed  bool
	matches []bool // by position; nil before the scan
}

var machines = sync.Pool{New: func() any { return new(machine) }}

func match[Text string | []byte](p *program, text Text) bool {
	m := machines.Get().(*machine)
	defer machines.Put(m)
	m.text = append(m.text[:0], text...)
	return m.match(p)
}

func (m *machine) match(p *program) bool {
	m.program, m.steps, m.tables = p, 0, m.tables[:0]
	m.results = append(m.results[:0], make([]lookaroundResult, len(p.lookarounds))...)
	accepted := m.run(p.main, 0, nil)
	return accepted && !m.exhausted() // an unfinished negative lookaround may have let it pass
}

func (m *machine) exhausted() bool { return m.steps > stepsMax }

// run runs an automaton from pos. If table is nil, it stops when the automaton accepts, and reports whether it did.
// Otherwise, it marks every position at which the automaton accepts.
func (m *machine) run(a automaton, pos int, table []bool) bool {
	pendingBase, advancedBase := len(m.pending), len(m.advanced)
	m.pending = append(m.pending, a.start)
	found := false
	for !found && len(m.pending) > pendingBase && pos >= 0 && pos <= len(m.text) && !m.exhausted() {
		accepted := m.visit(pendingBase, pos, a.direction)
		if table != nil {
			table[pos] = accepted
		} else {
			found = accepted
		}
		m.pending = append(m.pending, m.advanced[advancedBase:]...)
		m.advanced = m.advanced[:advancedBase]
		if a.restarts {
			m.pending = append(m.pending, a.start)
		}
		pos += int(a.direction)
	}
	m.pending = m.pending[:pendingBase]
	return found
}

// visit follows the pending states above base until each has consumed a byte or failed. It reports whether one accepts.
func (m *machine) visit(base, pos int, d direction) (accepted bool) {
	m.round++
	round, index := m.round, pos
	if d == backward {
		index--
	}
	for len(m.pending) > base {
		id := m.pending[len(m.pending)-1]
		m.pending = m.pending[:len(m.pending)-1]
		for passed := true; passed && m.visited[id] != round; {
			m.visited[id] = round
			m.steps++
			s := &m.program.states[id]
			switch s.op {
			case opAccept:
				accepted, passed = true, false
			case opByte:
				if index >= 0 && index < len(m.text) && s.bytes.has(m.text[index]) {
					m.advanced = append(m.advanced, s.next)
				}
				passed = false
			case opAnchor:
				passed = s.anchor.matches(m.text, pos)
			case opLookaround:
				passed = !m.exhausted() && m.lookaround(s.lookaround, pos)
			case opFork:
				m.pending = append(m.pending, s.other)
			}
			id = s.next
		}
	}
	return accepted
}

// lookaround evaluates a lookaround at pos. Most are needed at only one position, where a probe reads a few bytes.
// Probing every position would take quadratic time, so the second call scans the name for all positions at once.
func (m *machine) lookaround(index, pos int) bool {
	l, result := &m.program.lookarounds[index], &m.results[index]
	if !result.probed {
		result.probed = true
		return m.run(l.probe, pos, nil) != l.negated
	}
	if result.matches == nil {
		used, from := len(m.tables), 0
		m.tables = append(m.tables, make([]bool, len(m.text)+1)...)
		result.matches = m.tables[used:]
		if l.scan.direction == backward {
			from = len(m.text)
		}
		m.run(l.scan, from, result.matches)
	}
	return result.matches[pos] != l.negated
}
