package queue

import (
	"maps"
	"slices"

	"trine/internal/core"
)

// Entries and checkpoints bear numbers for sessions, which are negative, and keep the highest that
// came for each. Notes are numbers that stand there under positive names. Programs that know no
// notes keep them too, and hand them on.
//
//	1                1: it has had a consumer; 2: and none has attached since its leader failed
//	2                the offset that the next message had at the last purge
//	4 + 4 * offset   how long messages live by the queue's rule from that offset on: ms + 1
//	5 + 4 * offset   the node whose clock stamped the messages from that offset on
//
// Above noteBits a number counts how often it was changed.
const (
	noteUsed  core.Session = 1
	notePurge core.Session = 2
	noteLife  core.Session = 4
	noteClock core.Session = 5
	noteBits               = 40
)

// The values of noteUsed.
const consumed, orphaned = 1, 2

// noteValue returns the value in a note's number.
func noteValue(number int64) int64 { return number & (1<<noteBits - 1) }

// isNote reports whether k is a note of a kind that refers to an offset.
func isNote(k, kind core.Session) bool { return k >= noteLife && k%4 == kind%4 }

// nextNote returns the number that replaces a note's old number with a value.
func nextNote(old, value int64) int64 { return (old>>noteBits+1)<<noteBits | value }

// notes gives what is noted of a kind, in order of offsets.
func (s *state) notes(kind core.Session) (all []since) {
	for _, k := range slices.Sorted(maps.Keys(s.sessions)) {
		if isNote(k, kind) {
			all = append(all, since{from: core.Offset(k-kind) / 4, value: noteValue(s.sessions[k])})
		}
	}
	return all
}

// note writes one down, with the next proposal.
func (l *leader) note(k core.Session, v int64) {
	if l.taken == nil {
		l.taken = make(map[core.Session]int64)
	}
	v = nextNote(l.taken[k], v)
	l.taken[k] = v
	l.says().contribute(k, v)
}

// forgetNote does the same with one that no message needs any more.
func (l *leader) forgetNote(k core.Session) {
	if _, ok := l.taken[k]; ok {
		delete(l.taken, k)
		n := l.says()
		n.over = append(n.over, k)
	}
}
