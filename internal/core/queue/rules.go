package queue

import "trine/internal/core"

// A message lives for as long as the queue's rule said when it came: who changes the rule changes
// nothing for what is there. And its time counts from a stamp of the clock of the node that led
// the queue then, which may differ from that of the node that leads it now. So a leader notes
// from which offset on messages come under another rule, or are stamped by its own clock.

// Succession is what a copy that is about to lead knows of those who led before.
type Succession struct {
	Self core.NodeID
	From core.Offset // what this node's clock has stamped begins here
	// Ahead gives by how much this node's clock is ahead of another's, 0 where nobody knows.
	Ahead func(core.NodeID) core.Stamp
	// LeaderDied says that the former leader's node ended while this copy followed it: consumers may
	// have ended with it.
	LeaderDied bool
}

// returnWait is how long a queue that goes with its last consumer waits for one, where that may
// have ended with the queue's leader: clients connect again first.
const returnWait = core.Minute

// since is what holds from an offset on, up to the next one's.
type since struct {
	from  core.Offset
	value int64
	ahead core.Stamp // of a clock: by how much this node's is ahead of it
}

// at finds which one holds for an offset; the first also holds for what lies below it.
func at(list []since, o core.Offset) int {
	n := len(list) - 1
	for n > 0 && list[n].from > o {
		n--
	}
	return n
}

// Succeeds is told before Lead.
func (q *Queue) Succeeds(s *Succession) { q.succession, q.self = s, s.Self }

// learn finds out under which rules messages came, as a leader begins.
func (l *leader) learn(q *Queue, now core.Now) {
	s, by := &q.state, q.succession
	if q.succession = nil; by == nil { // it slept, or nobody led before
		by = &Succession{From: s.next}
	}
	l.loadTTLRules(q)
	l.clocks = s.notes(noteClock)
	last := since{}
	for i := range l.clocks {
		if last = l.clocks[i]; by.Ahead != nil {
			l.clocks[i].ahead = by.Ahead(core.NodeID(last.value))
		}
	}
	if l.clockOwed = last.value != int64(q.self); l.clockOwed && len(l.clocks) > 0 {
		l.clocks = append(l.clocks, since{from: max(by.From, last.from), value: int64(q.self)})
	}
	use := noteValue(s.sessions[noteUsed])
	if q.set.AutoDelete && (use == orphaned || use == consumed && by.LeaderDied) {
		l.removeAt = now.Mono + returnWait
		if use != orphaned { // the leadership may move again before removeAt
			l.note(noteUsed, orphaned)
		}
	}
}

// live has messages live for ttl from an offset on.
func (l *leader) live(from core.Offset, ttl int64) {
	n := len(l.lives) - 1
	switch last := &l.lives[n]; {
	case last.value == ttl:
	case last.from >= from:
		last.value, l.livesTold = ttl, min(l.livesTold, int32(n))
	default:
		l.lives = append(l.lives, since{from: from, value: ttl})
	}
}

// ttl gives how long a message may live by the queue's rule, -1 for ever.
func (l *leader) ttl(o core.Offset) int64 { return l.lives[at(l.lives, o)].value }

// mine gives the stamp of a message by the clock of this node.
func (l *leader) mine(o core.Offset, stamp core.Stamp) core.Stamp {
	if len(l.clocks) > 1 && stamp > core.ExpiresAtOnce {
		return stamp + l.clocks[at(l.clocks, o)].ahead
	}
	return stamp
}

// through gives the last offset to which the i-th rule applies.
func (l *leader) through(i int) core.Offset {
	if i+1 < len(l.lives) {
		return l.lives[i+1].from - 1
	}
	return offsetMax
}

// keepRules notes, as soon as there are messages to which it matters, what a later leader could not
// know. Queues of earlier releases, whose messages live for ever, have that noted with something else.
func (l *leader) keepRules(q *Queue) {
	s := &q.state
	ruled := !s.live.empty() && (len(l.lives) > 1 || l.lives[0].value >= 0)
	if int(l.livesTold) < len(l.lives) && (ruled || l.came || !l.next.empty()) {
		for ; int(l.livesTold) < len(l.lives); l.livesTold++ {
			x := l.lives[l.livesTold]
			l.note(ttlNote(x.from), min(x.value, core.TTLRuleMaxMs)+1)
		}
		for _, old := range l.lives[:at(l.lives, q.Oldest())] {
			l.forgetNote(ttlNote(old.from))
		}
	}
	if l.clockOwed && (ruled || l.deadlines != nil) {
		from := core.Offset(0)
		if n := len(l.clocks); n > 0 {
			from = l.clocks[n-1].from
			for _, old := range l.clocks[:at(l.clocks, q.Oldest())] {
				if old.from != from { // the new note replaces that one, and needs its count of changes to do so
					l.forgetNote(noteClock + 4*core.Session(old.from))
				}
			}
		}
		l.note(noteClock+4*core.Session(from), int64(q.self))
		l.clockOwed = false
	}
}
