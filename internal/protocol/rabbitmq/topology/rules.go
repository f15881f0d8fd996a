package topology

import (
	"slices"
	"sync/atomic"

	"trine/internal/core"
)

// Rules are what the policies in force say of a queue beside the settings of its stream.
type Rules struct {
	TTLMs int64 // of messages published from now on; -1: no policy says it
	AckMs int64 // how long a client may take to acknowledge; 0: nobody says
}

// ackMsMax limits a consumer timeout to about 35 years, so that its deadline fits into a core.Time.
const ackMsMax = 1 << 40

// rules gives what the policies and arguments say together.
func (e *Effective) rules(l Label) Rules {
	if l.Reply {
		return Rules{TTLMs: -1}
	}
	ackMs := least(l.Arguments.Int("x-consumer-timeout", -1), e.AckTimeout)
	r := Rules{TTLMs: -1, AckMs: min(max(ackMs, 0), ackMsMax)}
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
	return set != nil && q.Store == 0 && q.Shared == nil && shorter(q.Rules().TTLMs, set.TTLMs)
}

// Dated gives a record that is appended to the queue now, with the time at which it expires by a
// policy, if that is before its own.
func (q *Queue) Dated(r core.Record, now core.Stamp) core.Record {
	if !q.Dates() {
		return r
	}
	if at := core.ExpiresIn(now, q.Rules().TTLMs); r.Expires == 0 || at < r.Expires {
		r.Expires = at
	}
	return r
}

// ruleCache holds a queue's rules. They are derived when they are needed, so that a new policy need not visit all queues.
type ruleCache struct {
	inForce *atomic.Pointer[policies]
	derived atomic.Pointer[derivedRules]
}

type derivedRules struct {
	Rules
	from *policies
}

// Rules returns the queue's rules under the policies that are in force now.
func (q *Queue) Rules() Rules {
	if q.rules == nil {
		return Rules{}
	}
	p, d := q.rules.inForce.Load(), q.rules.derived.Load()
	if d == nil || d.from != p {
		d = &derivedRules{p.effective(q.VHost, q.Name, q.Label).rules(q.Label), p}
		q.rules.derived.Store(d)
	}
	return d.Rules
}

// ApplyRules puts the current policies in force for Queue.Rules. It reports whether a consumer timeout may have changed.
func (v *View) ApplyRules() (timeouts bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	old := v.inForce.Swap(new(v.policies))
	v.advance()
	return slices.ContainsFunc(slices.Concat(old.list, old.operators, v.policies.list, v.policies.operators),
		func(p *Policy) bool { return p.Definition.AckTimeout != nil })
}
