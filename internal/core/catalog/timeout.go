package catalog

import (
	"trine/internal/core"
	"trine/internal/core/replica"
	entered "trine/internal/core/stream"
	"trine/internal/core/wire"
)

// The failure timeout changes in two steps, so that no lease ever outlasts the wait of any node:
//
//	        SetTimeout             AdvanceTimeout
//	raise   lengthens the wait     lengthens the lease
//	lower   shortens the lease     shortens the wait
//
// Package lease decides when the second step is safe.

// timeoutChange is one of the two steps.
type timeoutChange struct {
	targetMs int64         // of the first step
	advances core.Revision // of the second: the revision of the setting that it follows
}

func (t *timeoutChange) fields(w *wire.Coder) {
	wire.Int(w, 1, &t.targetMs)
	wire.Int(w, 2, &t.advances)
}

// SetTimeout returns the command that begins a change of the failure timeout. It may follow an unfinished change.
func SetTimeout(ms int64) []byte { return later(kindTimeout, (&timeoutChange{targetMs: ms}).fields) }

// AdvanceTimeout returns the command that continues a change. It has no effect if the setting no longer has
// the given revision.
func AdvanceTimeout(r core.Revision) []byte {
	return later(kindTimeout, (&timeoutChange{advances: r}).fields)
}

// FailureTimeout returns the setting and the revision of its last change, which is 0 if there was none.
func (c *Catalog) FailureTimeout() (core.FailureTimeout, core.Revision) {
	d, ok := c.Document(core.FailureTimeoutKey)
	if !ok {
		return defaultTimeout, d.Revision
	}
	return core.DecodeFailureTimeout(d.Value), d.Revision
}

// defaultTimeout is decoded only once, because a node looks up the timeout after every command.
var defaultTimeout = core.DecodeFailureTimeout(nil)

func (c *Catalog) applyTimeout(in *reader) Result {
	var change timeoutChange
	if !in.fields(change.fields) {
		return in.invalid()
	}
	old, revision := c.FailureTimeout()
	t := old
	switch {
	case change.advances == 0:
		if err := core.CheckFailureTimeout(change.targetMs); err != nil {
			return refused(err.Kind, "", "%s", err.Detail)
		}
		t.Target = core.Time(change.targetMs) * core.Millisecond
		t.Lease, t.Wait = min(t.Lease, t.Target), max(t.Wait, t.Target)
	case change.advances != revision:
	case t.Lease < t.Target:
		t.Lease = t.Target
	default:
		t.Wait = t.Target
	}
	if t != old {
		c.putDocument(&core.Change{Key: core.FailureTimeoutKey, Value: t.Encode()})
	}
	return Result{}
}

// LongestTimeout returns the longest wait that the catalog has, or that an entry of the log asks for. A node
// that starts cannot tell which of these entries it had applied before.
func (c *Catalog) LongestTimeout(log *replica.Tail) core.Time {
	t, _ := c.FailureTimeout()
	for i := log.First(); i <= log.Last(); i++ {
		e := log.Entry(i)
		_, _, command, ok := entered.Open(e.Data)
		if !ok || e.Kind != core.EntryCatalog || len(command) < 2 || command[0] != version || kind(command[1]) != kindTimeout {
			continue
		}
		var change timeoutChange
		if in := newReader(command[2:]); in.fields(change.fields) && core.CheckFailureTimeout(change.targetMs) == nil {
			t.Wait = max(t.Wait, core.Time(change.targetMs)*core.Millisecond)
		}
	}
	return t.Wait
}
