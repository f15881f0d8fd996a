package delivery

import "trine/internal/core"

// deferred contains the items that must wait for a flush. There are any only in a queue that applies its entries early.
type deferred struct {
	items   []item
	waiting [recipients]bool // for which recipients there are items
	recheck bool             // some of the items may no longer have to wait
	remote  bool             // see HasRemoteConsumers

	committed core.Index
	flushed   core.Offset // the messages below it are on the disk

	// The ceiling is an offset in the queue's stored state. After a crash, the messages below it are flagged as redelivered.
	// The queue assigns other messages only when their reservation is on the disk.
	ceiling, raised core.Offset // on the disk, and the newest one
	raisedAt        core.Index
}

// recipient is a class of items that stay in order. An item can overtake those of other recipients.
type recipient uint8

const (
	localConsumers recipient = iota
	remoteConsumers
	deadLetterTargets
	recipients
)

func recipientOf(x *item, self core.Incarnation) recipient {
	switch {
	case x.kind == forwardItem:
		return deadLetterTargets
	case x.Consumer.Incarnation == self:
		return localConsumers
	}
	return remoteConsumers
}

// observe records how much of a replica's log is on the disk.
func (f *deferred) observe(r *Replica) {
	committed := r.Committed()
	f.recheck = f.recheck || committed != f.committed
	f.committed, f.flushed = committed, r.Readable()
	if ceiling := r.Queue.Ceiling(); ceiling != f.raised {
		f.raised, f.raisedAt = ceiling, r.Applied
	}
	if f.raisedAt <= committed {
		f.ceiling = f.raised
	}
}

// mustWait reports whether an item needs a flush, or follows one that does. A delivery needs none but that of its own
// message, because a crash that loses other entries only causes redeliveries.
func (f *deferred) mustWait(x *item, self core.Incarnation) bool {
	switch to := recipientOf(x, self); {
	case f.waiting[to]:
		return true
	case x.after <= f.committed:
		return false
	case x.kind == deliverItem:
		return x.Offset >= f.ceiling && x.Offset < f.raised || to == remoteConsumers && x.Offset >= f.flushed
	default:
		return to == deadLetterTargets
	}
}

func (f *deferred) add(x *item, self core.Incarnation) {
	to := recipientOf(x, self)
	f.items, f.waiting[to] = append(f.items, *x), true
	f.remote = f.remote || to == remoteConsumers && x.kind == deliverItem
}
