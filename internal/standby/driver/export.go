package driver

import (
	"cmp"
	"context"
	"net/http"
	"strconv"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/service/bulk"
	"trine/internal/service/httpjson"
	"trine/internal/service/monitor"
	"trine/internal/standby"
	"trine/internal/standby/driver/rules"
)

// export reads the lost messages of one stream.
type export struct {
	d         *Driver
	part      *lostPart
	survey    *monitor.Survey
	target    *bulk.Target
	protocol  bulk.Protocol
	partition int // -1 unless the number selects the same partition in trine produce
	cursor    bulk.Cursor
	wanted    []core.OffsetRange // the offsets that remain to be exported, in order
}

type exportQuery struct {
	OpenTransactions bool `query:"open_transactions" doc:"include transactions that were neither committed nor aborted"`
	HeaderTypes      bool `query:"header_types" doc:"include the types of AMQP headers"`
}

// serveExport responds with one line of JSON for each lost message, as trine produce reads it.
func (d *Driver) serveExport(w http.ResponseWriter, r *httpjson.Request, q exportQuery) error {
	e, err := d.newExport(r.Request, q.HeaderTypes)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(d.running, cancel)()
	err = e.findWanted(ctx, q.OpenTransactions)
	var lines []byte
	started := false
	for err == nil && len(e.wanted) > 0 {
		if lines, err = e.next(ctx, lines[:0]); err == nil {
			w.Header().Set("Content-Type", "application/x-ndjson")
			started, err = true, writeChunks(w, lines)
		}
	}
	if err != nil && started {
		d.o.Log.Warn("export of lost messages failed", "name", e.target.Name, "offset", e.cursor.Offset, "err", err)
		panic(http.ErrAbortHandler) // the client must not mistake a partial export for a complete one
	}
	return err
}

func (d *Driver) newExport(r *http.Request, headerTypes bool) (*export, error) {
	const op = "export lost messages"
	o, err := d.findLostPart(r)
	if err != nil {
		return nil, err
	}
	l, stream := o.loss, o.stored
	e := &export{d: d, part: o, protocol: d.o.Protocol(o.Protocol), partition: -1,
		target: &bulk.Target{Protocol: o.Protocol, Kind: bulk.Topic, VHost: o.VHost, Name: o.Name, Partitions: 1,
			Streams: []*core.Stream{stream}, HeaderTypes: headerTypes},
		cursor: bulk.Cursor{Stream: l.Stream, End: l.End}}
	switch {
	case stream == nil:
		return nil, &core.Error{Op: op, Name: l.StoredAs, Kind: core.NotExist}
	case e.protocol == nil:
		return nil, core.Fail(op, core.Invalid, "%s is disabled on this node; send the request to another node", o.Protocol)
	case l.Queue:
		e.target.Kind = bulk.Queue
	}
	if rescheduler, delays := e.protocol.(bulk.Rescheduler); delays {
		e.protocol = rescheduling{e.protocol, rescheduler, &o.former, d.o.Clock}
	}
	if partition, err := strconv.Atoi(o.Partition); err == nil {
		e.partition = partition
	}
	if e.survey, err = d.o.Survey(); err != nil {
		return nil, err
	}
	return e, nil
}

// rescheduling presents delayed messages so that they keep their delivery time when they are produced again.
type rescheduling struct {
	bulk.Protocol
	rescheduler bulk.Rescheduler
	stream      *core.Stream
	clock       func() core.Now
}

func (p rescheduling) Present(t *bulk.Target, h *record.Header, r *core.Record, m *bulk.Message, a *bulk.Attributes) {
	p.Protocol.Present(t, h, r, m, a)
	p.rescheduler.Reschedule(p.stream, r, p.clock().Wall, a)
}

// findWanted sets e.wanted to the confirmed messages, and to those of open transactions if open is set.
func (e *export) findWanted(ctx context.Context, open bool) error {
	l := e.part.loss
	if l.Queue && e.part.destination < 0 { // the fetcher skips the acknowledged messages
		e.wanted = []core.OffsetRange{{From: l.From, To: l.End - 1}}
		return nil
	}
	missing, err := onExecutor(ctx, e.d.env, func(done func(map[string]*standby.Missing, error)) {
		standby.ScanLoss(e.d.env, rules.New(rules.Options{}), l, ctx.Err, done)
	})
	if err != nil {
		return err
	}
	if m := missing[e.part.topic]; m != nil {
		e.wanted = m.Ranges(open)
	}
	return nil
}

// next appends the lines of some messages, and advances the cursor.
func (e *export) next(ctx context.Context, lines []byte) ([]byte, error) {
	const op = "export lost messages"
	ctx, cancel := context.WithTimeout(ctx, streamTimeout)
	defer cancel()
	e.cursor.Offset = max(e.cursor.Offset, e.wanted[0].From)
	request := bulk.Fetch{Cursors: []bulk.Cursor{e.cursor}, Max: bulk.BatchMessages, Attributes: true, Uncommitted: true}
	fetcher, err := e.survey.Messages.NewFetcher(e.target, e.protocol, &request)
	if err == nil {
		err = fetcher.Read(ctx)
	}
	var batch bulk.Batch
	if err == nil {
		_, err = fetcher.Encode(&batch)
	}
	if err != nil {
		return nil, err
	}
	next := request.Cursors[0]
	if next.Error != "" || next.Offset <= e.cursor.Offset {
		return nil, core.Fail(op, core.Unavailable, "failed to read offset %d: %s", e.cursor.Offset, cmp.Or(next.Error, "no data"))
	}
	e.cursor = next
	messages, err := bulk.Decode(nil, batch.Data)
	for i := range messages {
		m := &messages[i]
		if e.skipTo(m.Offset); len(e.wanted) > 0 && e.wanted[0].From <= m.Offset {
			m.Partition = e.partition
			lines = m.AppendJSON(lines, true)
		}
	}
	e.skipTo(next.Offset)
	return lines, err
}

// skipTo drops the wanted ranges that end below an offset.
func (e *export) skipTo(offset core.Offset) {
	for len(e.wanted) > 0 && e.wanted[0].To < offset {
		e.wanted = e.wanted[1:]
	}
}
