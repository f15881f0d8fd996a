package model

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/route"
	"trine/internal/service/forward"
)

const historyReadBytes = 1 << 20

// replayHistory sends the messages that a recent history exchange has kept to a new binding, oldest first. It calls
// done on an event loop.
func (f *forwarder) replayHistory(store *Queue, ends bindingEnds, done func(error)) {
	f.core.Log().Find(core.Find{Stream: store.Stream.ID, Kind: core.FindEnd}, func(end core.Found, err error) {
		if err != nil || end.Offset <= 0 {
			done(err)
			return
		}
		r := &historyReplay{forwarder: f, store: store, ends: ends, end: end.Offset, done: done}
		r.read(max(end.Offset-core.Offset(ends.source.HistoryLength()), 0))
	})
}

// historyReplay is a replayHistory in progress.
type historyReplay struct {
	*forwarder
	store   *Queue
	ends    bindingEnds
	end     core.Offset
	records []core.Record
	done    func(error)
}

func (h *historyReplay) read(from core.Offset) {
	if from >= h.end {
		h.deliver()
		return
	}
	part := core.ReadPart{Stream: h.store.Stream.ID, From: from, BytesMax: historyReadBytes}
	h.core.Log().Read(core.Read{Parts: []core.ReadPart{part}, BytesMax: historyReadBytes}, func(answers []core.ReadAnswer) {
		a := &answers[0]
		switch {
		case core.KindOf(a.Err) == core.OutOfRange && from < a.Start:
			h.read(a.Start)
			return
		case a.Err != nil || len(a.Batches) == 0:
			h.done(a.Err)
			return
		}
		next := from
		for _, batch := range a.Batches {
			err := record.Each(batch, record.UnpackedMax, func(offset core.Offset, r *core.Record) bool {
				if offset >= next {
					h.records = append(h.records, core.Record{Stamp: -1, Value: r.Value, Headers: slices.Clone(r.Headers)})
					next = offset + 1
				}
				return true
			})
			if err != nil {
				h.done(err)
				return
			}
			if header, err := record.Parse(batch); err == nil { // a restore or a promotion can leave batches without records
				next = max(next, header.Next())
			}
		}
		h.read(next)
	})
}

func (h *historyReplay) deliver() {
	now, slab := h.clock().Wall, &message.Slab{}
	var targets []forward.Target
	for i := range h.records {
		m, err := message.ReadRetained(&h.records[i], h.store.Name)
		if err != nil {
			continue
		}
		queues := []*Queue{h.ends.queue}
		if x := h.ends.exchange; x != nil {
			queues = h.view.Resolve(h.store.VHost, x, &route.Message{Key: m.Key, More: m.More, Fields: &m.Fields, Draw: h.random.next()}).Queues
		}
		r := m.Record(slab, now)
		for _, q := range queues {
			targets = append(targets, targetOf(q, r, now))
		}
	}
	h.publishOnce(targets, h.done)
}

// trimHistory occasionally removes the messages that an exchange no longer needs to keep.
func (f *forwarder) trimHistory(store *Queue, a core.Appended) {
	x := f.view.Exchange(store.VHost, store.Name)
	if x == nil || a.Base < 0 {
		return
	}
	length := core.Offset(x.HistoryLength())
	if before := a.Base - length; before-a.Start > 2*length+256 {
		f.core.Log().Trim(core.Trim{Stream: store.Stream.ID, Before: before}, func(core.Offset, error) {})
	}
}
