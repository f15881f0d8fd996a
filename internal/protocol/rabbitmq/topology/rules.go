package topology

import "trine/internal/core"

// Rules are what the policies in force say of a queue beside the settings of its stream.
type Rules struct {
	TTLMs int64 // of messages published from now on; -1: no policy says it
	AckMs int64 // how long a client may take to acknowledge; 0: nobody says
}

// rules gives what the policies and arguments say together.
func (e *Effective) rules(l Label) Rules {
	if l.Reply {
		return Rules{TTLMs: -1}
	}
	r := Rules{TTLMs: -1, AckMs: max(least(l.Arguments.Int("x-consumer-timeout", -1), e.AckTimeout), 0)}
	if e.MessageTTL != nil {
		r.TTLMs = *e.MessageTTL
	}
	return r
}

// shorter says whether a time to live ends before another one; less than 0 is none.
func shorter(a, b int64) bool { return a >= 0 && (b < 0 || a < b) }

// Dates says whether messages must say themselves when they expire, since the queue has older ones
// that may live longer.
func (q *Queue) Dates() bool {
	set := q.Stream.Queue
	return set != nil && q.Store == 0 && q.Shared == nil && shorter(q.Rules.TTLMs, set.TTLMs)
}

// Dated gives a record that is appended to the queue now, with the time at which it expires by a
// policy, if that is before its own.
func (q *Queue) Dated(r core.Record, now core.Stamp) core.Record {
	if !q.Dates() {
		return r
	}
	if at := core.ExpiresIn(now, q.Rules.TTLMs); r.Expires == 0 || at < r.Expires {
		r.Expires = at
	}
	return r
}

// ApplyRules makes the rules of all queues what the policies say, and says whether clients have
// another time to acknowledge.
func (v *View) ApplyRules() (acks bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, h := range v.vhosts {
		for name, q := range h.queues {
			if q.Shared != nil {
				continue
			}
			if r := v.policies.effective(h.name, name, q.Label).rules(q.Label); r != q.Rules {
				acks = acks || r.AckMs != q.Rules.AckMs
				next := *q
				next.Rules = r
				h.putQueue(&next)
			}
		}
	}
	v.advance()
	return acks
}
