package peerwire

import (
	"errors"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// The fields that were added to the messages about queues. Few items of a list have any, so they
// are sent in a second list, with the index of their item.

var errIndex = errors.New("malformed queue message: item index out of range")

// hasQueueFields reports whether queueFields would write anything for b.
func hasQueueFields(b core.Body) bool {
	switch b := b.(type) {
	case *core.AttachAsk:
		return b.WatchActive || b.Paused || b.Rank != 0 || b.WasActive || b.New
	case *core.Attached:
		return b.Rank != 0
	case *core.CreditAsk:
		return b.Pause || b.Resume || b.Surplus != 0
	case *core.DetachAsk:
		return b.Graceful
	case *core.Propose:
		return b.IfUnused != 0
	case *core.PurgeAsk:
		return b.Requeue
	case *core.QueueInfo:
		return b.Delayed != 0 || b.Forwarding != 0 || b.ForwardingBytes != 0 || b.DeadLettering
	case *core.SettleAsk:
		return len(modificationsOf(b)) > 0
	}
	return false
}

func queueFields(b core.Body, c *wire.Coder) {
	switch b := b.(type) {
	case *core.AttachAsk:
		c.Flag(1, &b.WatchActive)
		c.Flag(2, &b.Paused)
		wire.Int(c, 3, &b.Rank)
		c.Flag(4, &b.WasActive)
		c.Flag(5, &b.New)
	case *core.Attached:
		wire.Int(c, 1, &b.Rank)
	case *core.CreditAsk:
		c.Flag(1, &b.Pause)
		c.Flag(2, &b.Resume)
		wire.Int(c, 3, &b.Surplus)
	case *core.DetachAsk:
		c.Flag(1, &b.Graceful)
	case *core.Propose:
		wire.Uint(c, 1, &b.IfUnused)
	case *core.PurgeAsk:
		c.Flag(1, &b.Requeue)
	case *core.QueueInfo:
		wire.Int(c, 1, &b.Delayed)
		wire.Int(c, 2, &b.Forwarding)
		wire.Int(c, 3, &b.ForwardingBytes)
		c.Flag(4, &b.DeadLettering)
	case *core.SettleAsk:
		settleFields(b, c)
	}
}

// modification is the core.Verdict.Modify of one verdict.
type modification struct {
	settle, verdict uint32
	repeated        bool // it is the previous one: a verdict for a range may have been split into many
	core.Modification
}

func (m *modification) fields(c *wire.Coder) {
	wire.Uint(c, 1, &m.settle)
	wire.Uint(c, 2, &m.verdict)
	c.Flag(3, &m.repeated)
	c.Bytes(4, &m.Annotations)
	wire.Int(c, 5, &m.NotBefore)
}

func modificationsOf(a *core.SettleAsk) (all []modification) {
	var previous *core.Modification
	for i := range a.Settles {
		for j, v := range a.Settles[i].Verdicts {
			if v.Modify == nil {
				continue
			}
			m := modification{settle: uint32(i), verdict: uint32(j), repeated: v.Modify == previous}
			if !m.repeated {
				m.Modification, previous = *v.Modify, v.Modify
			}
			all = append(all, m)
		}
	}
	return all
}

func settleFields(a *core.SettleAsk, c *wire.Coder) {
	all := modificationsOf(a)
	if wire.List(c, 1, &all, (*modification).fields); !c.Reading() {
		return
	}
	var current *core.Modification
	for i := range all {
		m := &all[i]
		if uint64(m.settle) >= uint64(len(a.Settles)) || uint64(m.verdict) >= uint64(len(a.Settles[m.settle].Verdicts)) {
			c.Fail(errIndex)
			return
		}
		if !m.repeated {
			current = &m.Modification
		}
		a.Settles[m.settle].Verdicts[m.verdict].Modify = current
	}
}

// trackedLend has the added fields of one core.Lend.
type trackedLend struct {
	index       uint32
	requeued    int32
	annotations []byte
}

func (l *trackedLend) fields(c *wire.Coder) {
	wire.Uint(c, 1, &l.index)
	wire.Int(c, 2, &l.requeued)
	c.Bytes(3, &l.annotations)
}

func trackedLendsOf(m *core.Lends) (all []trackedLend) {
	for i := range m.Lends {
		if l := &m.Lends[i]; l.Requeued != 0 || len(l.Annotations) > 0 {
			all = append(all, trackedLend{uint32(i), l.Requeued, l.Annotations})
		}
	}
	return all
}

func lendsFields(m *core.Lends, c *wire.Coder) {
	all := trackedLendsOf(m)
	wire.List(c, 1, &all, (*trackedLend).fields)
	wire.List(c, 2, &m.Active, func(a *core.Activation, c *wire.Coder) {
		wire.Uint(c, 1, &a.Consumer)
		wire.Uint(c, 2, &a.Try)
		c.Flag(3, &a.Active)
	})
	drainedFields(m.Drained, c, 3)
	c.Flag(4, &m.Starved)
	if !c.Reading() {
		return
	}
	for _, l := range all {
		if uint64(l.index) >= uint64(len(m.Lends)) {
			c.Fail(errIndex)
			return
		}
		m.Lends[l.index].Requeued, m.Lends[l.index].Annotations = l.requeued, l.annotations
	}
}

// drainedFields encodes or decodes core.DrainedCredit.Try where it is not 0.
func drainedFields(all []core.DrainedCredit, c *wire.Coder, n wire.Number) {
	type indexedTry struct{ index, try uint32 }
	var tries []indexedTry
	for i := range all {
		if all[i].Try != 0 {
			tries = append(tries, indexedTry{uint32(i), all[i].Try})
		}
	}
	wire.List(c, n, &tries, func(t *indexedTry, c *wire.Coder) {
		wire.Uint(c, 1, &t.index)
		wire.Uint(c, 2, &t.try)
	})
	for i := 0; i < len(tries) && c.Reading(); i++ {
		if uint64(tries[i].index) >= uint64(len(all)) {
			c.Fail(errIndex)
			return
		}
		all[tries[i].index].Try = tries[i].try
	}
}
