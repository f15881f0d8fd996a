package queue

import (
	"slices"

	"trine/internal/core"
)

// TTLRules returns the TTLs that the queue had when its messages arrived. It returns nil if none is recorded, in which
// case the current TTL applies to all of them.
func (q *Queue) TTLRules() (rules []core.TTLRule) {
	for _, note := range q.state.notes(noteLife) {
		rules = append(rules, core.TTLRule{From: note.from, Ms: note.value - 1})
	}
	return rules
}

// validTTLRules reports whether rules ascend and fit into notes.
func validTTLRules(rules []core.TTLRule) bool {
	next := core.Offset(0)
	for _, r := range rules {
		if r.From < next || r.From > orderMax || r.Ms < -1 || r.Ms > core.TTLRuleMaxMs {
			return false
		}
		next = r.From + 1
	}
	return len(rules) <= core.QueueStateRangesMax
}

func ttlNote(from core.Offset) core.Session { return noteLife + 4*core.Session(from) }

// adoptTTLRules adds to f what replaces the queue's rules with those of another queue. It keeps them if rules is empty.
func (q *Queue) adoptTTLRules(f *facts, rules []core.TTLRule) {
	s := &q.state
	for len(rules) > 0 && rules[len(rules)-1].From > s.next {
		rules = rules[:len(rules)-1] // its messages are not here yet
	}
	own := q.TTLRules()
	if len(rules) == 0 || slices.Equal(own, rules) {
		return
	}
	wanted := make(map[core.Session]bool, len(rules))
	for _, r := range rules {
		key := ttlNote(r.From)
		wanted[key] = true
		f.sessions = append(f.sessions, contribution{key, nextNote(s.sessions[key], r.Ms+1)})
	}
	for _, r := range own {
		if key := ttlNote(r.From); !wanted[key] {
			f.over = append(f.over, key)
		}
	}
}

// loadTTLRules reads the recorded rules. Messages that arrive from now on get the queue's current TTL.
func (l *leader) loadTTLRules(q *Queue) {
	l.lives = q.state.notes(noteLife)
	for i := range l.lives {
		l.lives[i].value--
	}
	if l.livesTold = int32(len(l.lives)); l.livesTold == 0 {
		l.lives = []since{{value: q.set.TTLMs}}
	}
	l.live(q.state.next, q.set.TTLMs)
}

// adoptedTTLRules updates the leader after an entry that it has not proposed, such as one of a restore.
func (l *leader) adoptedTTLRules(q *Queue, f *facts) {
	changed := false
	for _, c := range f.sessions {
		if isNote(c.session, noteLife) {
			if l.taken == nil {
				l.taken = make(map[core.Session]int64)
			}
			l.taken[c.session], changed = max(l.taken[c.session], c.seq), true
		}
	}
	for _, key := range f.over {
		if isNote(key, noteLife) {
			delete(l.taken, key)
			changed = true
		}
	}
	if changed {
		l.loadTTLRules(q)
	}
}
