package sites

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front"
	"trine/internal/front/bulk"
	"trine/internal/front/monitor"
	"trine/internal/standby"
)

// export reads the lost messages of one stream.
type export struct {
	d         *Driver
	survey    *monitor.Survey
	target    *bulk.Target
	protocol  bulk.Protocol
	partition int // -1 unless the number selects the same partition in trine produce
	cursor    bulk.Cursor
	omitted   []core.OffsetRange // in order
}

// serveExport responds with one line of JSON for each lost message, as trine produce reads it.
func (d *Driver) serveExport(w http.ResponseWriter, r *http.Request) {
	var e *export
	begin := d.forAdministrators(func(r *http.Request) (_ any, err error) {
		e, err = d.newExport(r)
		return nil, err
	})
	if begin.ServeHTTP(errorsOnly{w}, r); e == nil {
		return
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(d.running, cancel)()
	var err error
	if e.target.Kind != bulk.Queue {
		err = e.findUncommitted(ctx, r.URL.Query().Get("open_transactions") == "true")
	}
	var lines []byte
	started := false
	for err == nil && e.cursor.Offset < e.cursor.End {
		if lines, err = e.next(ctx, lines[:0]); err == nil {
			w.Header().Set("Content-Type", "application/x-ndjson")
			started, err = true, writeChunks(w, lines)
		}
	}
	if err != nil && started {
		d.o.Log.Warn("export of lost messages failed", "name", e.target.Name, "offset", e.cursor.Offset, "err", err)
		panic(http.ErrAbortHandler) // the client must not mistake a partial export for a complete one
	} else if err != nil {
		respond(w, nil, err)
	}
}

// errorsOnly passes on an error response, and drops the empty response that reports success.
type errorsOnly struct{ http.ResponseWriter }

func (w errorsOnly) WriteHeader(status int) {
	if status != http.StatusNoContent {
		w.ResponseWriter.WriteHeader(status)
	}
}

func (d *Driver) newExport(r *http.Request) (*export, error) {
	const op = "export lost messages"
	l, err := d.findLoss(r)
	if err != nil {
		return nil, err
	}
	o, stream := d.lostObject(l)
	e := &export{d: d, protocol: d.o.Protocol(o.Protocol), partition: -1,
		target: &bulk.Target{Protocol: o.Protocol, Kind: bulk.Topic, VHost: o.VHost, Name: o.Name, Partitions: 1,
			Streams: []*core.Stream{stream}},
		cursor: bulk.Cursor{Stream: l.Stream, Offset: l.From, End: l.End}}
	switch {
	case stream == nil:
		return nil, &core.Error{Op: op, Name: l.StoredAs, Kind: core.NotExist}
	case e.protocol == nil:
		return nil, core.Fail(op, core.Invalid, "%s is disabled on this node; send the request to another node", o.Protocol)
	case l.Queue:
		e.target.Kind = bulk.Queue
	}
	if partition, err := strconv.Atoi(o.Part); err == nil {
		e.partition = partition
	}
	if e.survey, err = d.o.Survey(); err != nil {
		return nil, err
	}
	return e, nil
}

// findUncommitted sets e.omitted to the messages of aborted transactions, and of open ones unless keepOpen is set.
// A read of committed messages would stop at the first open transaction, which never ends in a fenced stream.
func (e *export) findUncommitted(ctx context.Context, keepOpen bool) error {
	open := map[int64][]core.OffsetRange{} // by producer
	for at := e.cursor.Offset; at < e.cursor.End; {
		batches, err := e.read(ctx, at)
		if err != nil {
			return err
		}
		if len(batches) == 0 {
			break
		}
		for _, batch := range batches {
			h, err := record.Parse(batch)
			switch {
			case err != nil:
				return err
			case !h.Transactional():
			case !h.Control():
				open[h.Producer] = append(open[h.Producer], core.OffsetRange{From: h.Base, To: h.Last()})
			case record.MarkerOf(batch) == record.Abort:
				e.omitted = append(e.omitted, open[h.Producer]...)
				fallthrough
			default:
				delete(open, h.Producer)
			}
			at = h.Next()
		}
	}
	for _, ranges := range open {
		if !keepOpen {
			e.omitted = append(e.omitted, ranges...)
		}
	}
	slices.SortFunc(e.omitted, func(a, b core.OffsetRange) int { return cmp.Compare(a.From, b.From) })
	return nil
}

func (e *export) read(ctx context.Context, from core.Offset) ([][]byte, error) {
	read := core.Read{BytesMax: standby.FetchBytesMax, FailFast: true,
		Parts: []core.ReadPart{{Stream: e.cursor.Stream, From: from, BytesMax: standby.FetchBytesMax}}}
	return front.Await(ctx, func(done func([][]byte, error)) {
		e.d.env.Read(read, func(answers []core.ReadAnswer) { done(answers[0].Batches, answers[0].Err) })
	})
}

// next appends the lines of some messages, and advances the cursor.
func (e *export) next(ctx context.Context, lines []byte) ([]byte, error) {
	const op = "export lost messages"
	ctx, cancel := context.WithTimeout(ctx, streamTimeout)
	defer cancel()
	request := bulk.Fetch{Cursors: []bulk.Cursor{e.cursor}, Max: bulk.BatchMessages, Attributes: true, Uncommitted: true}
	fetcher, err := e.survey.NewFetcher(e.target, e.protocol, &request)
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
		for len(e.omitted) > 0 && e.omitted[0].To < m.Offset {
			e.omitted = e.omitted[1:]
		}
		if len(e.omitted) == 0 || m.Offset < e.omitted[0].From {
			m.Partition = e.partition
			lines = m.AppendJSON(lines, true)
		}
	}
	return lines, err
}
