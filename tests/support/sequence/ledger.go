package sequence

import (
	"fmt"
	"slices"
)

// Ledger records what has become of each confirmed message of one run. A subject's Account function fills it.
type Ledger struct {
	entries []*Entry
}

// Entry is a confirmed message in one place, such as a queue. A message that is routed to two queues has two entries.
type Entry struct {
	Place, Message string
	// Due is set if the message must reach a client without any further command. The script does not continue until it
	// has, so that no later command can explain its absence.
	Due bool

	fate       string
	allowances []*allowance
}

// allowance is a removal that has not told the client which messages it has affected.
type allowance struct {
	reason string
	count  int
}

// The fates of messages that were not removed.
const (
	Delivered = "delivered"
	Stored    = "stored"
)

// Confirm adds a message that the broker has confirmed. It is missing until it is resolved, or an allowance covers it.
func (l *Ledger) Confirm(place, message string) *Entry {
	e := &Entry{Place: place, Message: message}
	l.entries = append(l.entries, e)
	return e
}

// Resolve records the fate of a message: [Delivered], [Stored] or the reason for its removal. The first fate counts. A
// nil entry stands for a message that was not confirmed.
func (e *Entry) Resolve(fate string) {
	if e != nil && e.fate == "" {
		e.fate = fate
	}
}

// Seen records that the broker still had a message, so that no earlier allowance covers it.
func (e *Entry) Seen() {
	if e != nil {
		e.allowances = nil
	}
}

func (e *Entry) String() string { return fmt.Sprintf("%s in %s", e.Message, e.Place) }

// Unresolved returns the entries of a place that have no fate yet, in the order of their confirmation.
func (l *Ledger) Unresolved(place string) (entries []*Entry) {
	for _, e := range l.entries {
		if e.Place == place && e.fate == "" {
			entries = append(entries, e)
		}
	}
	return entries
}

// Resolve records the fate of one unresolved entry of a message, if it has any in that place.
func (l *Ledger) Resolve(place, message, fate string) {
	for _, e := range l.Unresolved(place) {
		if e.Message == message {
			e.Resolve(fate)
			return
		}
	}
}

// ResolveAll records why all remaining messages of a place were removed.
func (l *Ledger) ResolveAll(place, reason string) {
	for _, e := range l.Unresolved(place) {
		e.Resolve(reason)
	}
}

// Allow records that the broker may have removed up to count of the candidates, as in a purge that reports a number.
func (l *Ledger) Allow(reason string, count int, candidates ...*Entry) {
	a := &allowance{reason, count}
	for _, e := range candidates {
		if e != nil && count > 0 {
			e.allowances = append(e.allowances, a)
		}
	}
}

// Missing returns the entries that have no fate, and for which the allowances do not suffice. If an allowance has
// several candidates, the number of entries is exact, but the lost message can be another candidate.
func (l *Ledger) Missing() (missing []*Entry) {
	covered := map[*allowance][]*Entry{}
	// cover finds an allowance for e. If those are used up, it tries to move their entries to other allowances.
	var cover func(e *Entry, tried map[*allowance]bool) bool
	cover = func(e *Entry, tried map[*allowance]bool) bool {
		for _, a := range e.allowances {
			if tried[a] {
				continue
			}
			tried[a] = true
			if len(covered[a]) < a.count {
				covered[a] = append(covered[a], e)
				return true
			}
			if i := slices.IndexFunc(covered[a], func(other *Entry) bool { return cover(other, tried) }); i >= 0 {
				covered[a][i] = e
				return true
			}
		}
		return false
	}
	for _, e := range l.entries {
		if e.fate == "" && !cover(e, map[*allowance]bool{}) {
			missing = append(missing, e)
		}
	}
	return missing
}

// overdue reports whether a message that is due has no fate yet.
func (l *Ledger) overdue() bool {
	return slices.ContainsFunc(l.entries, func(e *Entry) bool { return e.Due && e.fate == "" })
}

// Places returns the distinct places of the entries, in sorted order.
func Places(entries []*Entry) (places []string) {
	for _, e := range entries {
		places = append(places, e.Place)
	}
	slices.Sort(places)
	return slices.Compact(places)
}

// describeMissing returns a line for each entry, with the removals that other messages have used up.
func describeMissing(missing []*Entry) (lines []string) {
	for _, e := range missing {
		line := "lost: " + e.String()
		for _, a := range e.allowances {
			line += fmt.Sprintf("; %q explains only %d other messages", a.reason, a.count)
		}
		lines = append(lines, line)
	}
	return lines
}
