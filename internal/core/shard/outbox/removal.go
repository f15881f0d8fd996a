package outbox

import "trine/internal/core"

// Remove fails everything that is in flight to a deleted stream.
func (o *Outbox) Remove(def *core.Stream) { o.RemoveFor(def, nil) }

// RemoveFor is Remove for a queue that has become a remnant.
func (o *Outbox) RemoveFor(def, remnant *core.Stream) {
	r := o.routes[def.ID]
	if r == nil {
		return
	}
	delete(o.routes, def.ID)
	err := removedError(def.Name, remnant)
	r.closeBatch()
	for _, b := range r.inflight {
		b.complete(core.Appended{}, err)
	}
	r.inflight = nil // so that a late response is ignored
	r.Consumers.Close(def, removedError(def.Name, nil))
}

// removedError returns the result of an append to a stream that is gone. remnant may be nil. Front ends confirm a message
// whose queue was deleted, but the publisher of a message for a replaced queue must send it again.
func removedError(name string, remnant *core.Stream) *core.Error {
	if remnant != nil && remnant.IsReplaced() {
		return &core.Error{Op: "append", Name: name, Kind: core.Unavailable, Detail: "the queue was replaced"}
	}
	return &core.Error{Op: "append", Name: name, Kind: core.NotExist, Detail: "the stream was deleted"}
}
