package shard

import (
	"trine/internal/core"
	"trine/internal/core/pace"
	"trine/internal/core/shard/request"
)

// Destinations of an event other than a data shard. The control shard processes both kinds.
const (
	// Control events are not ordered with the events of data shards.
	Control = 0
	// Barrier events are ordered with all events. The step that processes one must first process what has been
	// routed to the data shards, and later events must not be processed before it.
	Barrier = -1
)

// DataShardsMax limits Config.Shards.
const DataShardsMax = 64

// Router assigns streams and events to shards. It is immutable, so any goroutine may use it.
type Router struct {
	data uint64 // number of data shards
}

// Router returns the router of this shard's node.
func (s *Shard) Router() Router { return s.router }

// Of returns the index of the shard that owns a stream. The control shard owns the metadata, and all other streams
// if there are no data shards.
func (r Router) Of(id core.StreamID) int {
	if r.data == 0 || id <= core.CatalogStream {
		return Control
	}
	return 1 + pace.Bucket(id, int(r.data)) // as for bulk connections, so that a shard uses few of them
}

// issuer returns the index of the shard that generated the ID of a write, load or request.
func (r Router) issuer(id uint64) int {
	if r.data == 0 {
		return Control
	}
	return int(id % (r.data + 1))
}

// Route calls to with the destination of an event: the index of a data shard, Control or Barrier. It splits a request
// whose appends or settlements belong to several shards, and calls to once for each of them.
func (r Router) Route(e Event, to func(shard int, e Event)) {
	if r.data == 0 {
		to(Control, e)
	} else if a, ok := e.Ask.(*request.Append); ok && len(a.Appends) > 0 {
		routeParts(r, e, a.Appends, to, func(a *core.Append) core.StreamID { return a.Stream },
			func(part []core.Append) request.Request { return &request.Append{Appends: part} })
	} else if s, ok := e.Ask.(*request.Settle); ok && len(s.Settles) > 0 {
		routeParts(r, e, s.Settles, to, func(x *core.Settle) core.StreamID { return x.Stream },
			func(part []core.Settle) request.Request { return &request.Settle{Settles: part} })
	} else {
		to(r.destination(&e), e)
	}
}

// routeParts routes the items of a request. Those of one shard keep their order.
func routeParts[T any](r Router, e Event, items []T, to func(int, Event), stream func(*T) core.StreamID, ask func([]T) request.Request) {
	var counts [DataShardsMax + 1]int32
	for i := range items {
		counts[r.Of(stream(&items[i]))]++
	}
	if first := stream(&items[0]); int(counts[r.Of(first)]) == len(items) {
		to(r.streamDestination(first), e)
		return
	}
	var next [DataShardsMax + 1]int32
	for k := range r.data {
		next[k+1] = next[k] + counts[k]
	}
	sorted := make([]T, len(items))
	for i := range items {
		k := r.Of(stream(&items[i]))
		sorted[next[k]] = items[i]
		next[k]++
	}
	for k, n := range counts[:r.data+1] {
		if end := next[k]; n > 0 {
			part := sorted[end-n : end : end]
			to(r.streamDestination(stream(&part[0])), Event{Kind: Asked, Ask: ask(part)})
		}
	}
}

// streamDestination returns the data shard of a stream, or Barrier if it has none.
func (r Router) streamDestination(id core.StreamID) int { return orBarrier(r.Of(id)) }

func orBarrier(shard int) int {
	if shard == Control {
		return Barrier
	}
	return shard
}

// destination is Route for an event that concerns one shard. Anything that is not listed is a barrier, which is
// always correct and only costs parallelism.
func (r Router) destination(e *Event) int {
	switch e.Kind {
	case Tick, Measured, ProbeFailed, Redialed:
		return Control
	case Flushed, Loaded:
		return r.issuer(e.ID)
	case Posted:
		return int(e.ID)
	case Began, Aged:
		return r.streamDestination(core.StreamID(e.ID))
	case Message:
		return r.messageDestination(e.Msg)
	case Asked:
		scope := e.Ask.Scope()
		if scope.Report {
			return Control
		}
		return r.streamDestination(scope.Stream)
	}
	return Barrier
}

func (r Router) messageDestination(m core.Message) int {
	switch m := m.(type) {
	case *core.Beat, *core.BeatAnswer, *core.Probe:
		return Control
	case *core.Replicate:
		switch m.Type {
		case core.RepVote, core.RepPreVote, core.RepCheckpoint: // these need the lease grantor, or start a catch-up
			return Barrier
		}
		return r.Of(m.Stream)
	case *core.Request:
		if _, ok := m.Body.(*core.ReadIndex); ok { // any data shard can respond
			return 1 + int(m.ID%r.data)
		}
		return r.streamDestination(requestStream(m.Body))
	case *core.Response:
		return orBarrier(r.issuer(m.ID))
	case *core.Lends:
		return r.streamDestination(m.Stream)
	}
	return Barrier
}

// requestStream returns the stream that a peer's request concerns, or 0.
func requestStream(b core.Body) core.StreamID {
	switch b := b.(type) {
	case *core.CreditAsk:
		return b.Stream
	case *core.DetachAsk:
		return b.Stream
	case *core.SurveyAsk:
		return b.Stream
	}
	return core.StreamOf(b)
}
