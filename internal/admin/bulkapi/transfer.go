package bulkapi

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"time"

	"trine/internal/admin/await"
	"trine/internal/core"
	"trine/internal/service/auth"
	"trine/internal/service/bulk"
	"trine/internal/service/httpjson"
	"trine/internal/util/memory"
)

// ProduceQuery is the query of Produce.
type ProduceQuery struct {
	Selection
	Sticky int32 `query:"sticky" minimum:"0" doc:"selects the partition for messages without a key"`
}

// FetchQuery is the query of Fetch.
type FetchQuery struct {
	Selection
	Bytes int32 `query:"bytes" minimum:"0" doc:"the preferred size of the batch"`
}

// Produce stores the batch in the request body, and responds with the outcome of each message.
func (a *API) Produce(w http.ResponseWriter, call *httpjson.Request, q ProduceQuery) error {
	r, v := a.open(call, q.Selection)
	if err := a.o.CheckWritable("produce"); err != nil {
		return err
	}
	t, err := a.targetOrExchange(r, v, auth.Write, a.authorizedTarget)
	if err != nil {
		return err
	}
	p, err := a.protocol(t)
	if err != nil {
		return err
	}
	if r.ContentLength < 1 || r.ContentLength > int64(a.o.RequestMax) {
		return core.Fail("produce", core.Invalid, "the request must have a Content-Length of 1 to %d bytes", a.o.RequestMax)
	}
	t.Sticky = int(q.Sticky)
	if err := a.o.Survey.Messages.CheckAvailable(t); err != nil { // unlike a basic.nack, this shows that nothing was stored
		return err
	}
	reserved, err := a.reserve(r.Context(), memory.Requests, int(r.ContentLength))
	if err != nil {
		return err
	}
	defer reserved.Release()
	messages, err := readBatch(w, r.Request)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), transferTimeout)
	defer cancel()
	results := &bulk.Results{Outcomes: make([]bulk.Outcome, len(messages))}
	p.Produce(ctx, bulk.Caller{Principal: v.Principal, Client: auth.InfoOf(r.Request)}, t, messages, results)
	auth.RecordDenial(r.Request, results.Err())
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(results.Response()) // fails only if the client is gone
	return nil
}

func readBatch(w http.ResponseWriter, r *http.Request) ([]bulk.Message, error) {
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Now().Add(transferTimeout)) // fails only if the client is gone
	data := make([]byte, r.ContentLength)
	if _, err := io.ReadFull(r.Body, data); err != nil {
		return nil, &core.Error{Op: "read request", Kind: core.Invalid, Err: err}
	}
	_ = control.SetReadDeadline(time.Time{})
	return bulk.Decode(nil, data)
}

// Seek returns the positions at which a consumer of a topic or stream starts.
func (a *API) Seek(call *httpjson.Request, q Selection, req bulk.Seek) ([]bulk.Cursor, error) {
	r, v := a.open(call, q)
	t, err := a.authorizedTarget(r, v, auth.Read)
	if err == nil && req.Group != "" {
		err = a.authorizeGroup(r, v, t, req.Group)
	}
	if err != nil {
		return nil, err
	}
	return a.o.Survey.Messages.Seek(r.Context(), t, &req, a.o.Survey.CommittedOffsets)
}

// Commit stores a consumer group's offsets.
func (a *API) Commit(call *httpjson.Request, q Selection, req bulk.Commit) (none httpjson.None, err error) {
	r, v := a.open(call, q)
	if err := a.o.CheckWritable("commit offsets"); err != nil {
		return none, err
	}
	t, err := a.authorizedTarget(r, v, auth.Read)
	if err == nil {
		err = a.authorizeGroup(r, v, t, req.Group)
	}
	if err != nil {
		return none, err
	}
	return none, a.o.Survey.Commit(r.Context(), t, &req)
}

// Fetch responds with the next batch of messages of a topic or stream.
func (a *API) Fetch(w http.ResponseWriter, call *httpjson.Request, q FetchQuery) error {
	r, v := a.open(call, q.Selection)
	var req bulk.Fetch
	if err := httpjson.Decode(r.Body, &req); err != nil {
		return err
	}
	t, err := a.authorizedTarget(r, v, auth.Read)
	if err == nil && req.Group != "" {
		err = a.authorizeGroup(r, v, t, req.Group)
	}
	if err != nil {
		return err
	}
	p, err := a.protocol(t)
	if err != nil {
		return err
	}
	fetcher, err := a.o.Survey.Messages.NewFetcher(t, p, &req)
	if err != nil {
		return err
	}
	fetcher.BytesMax = a.batchSize(int(q.Bytes))
	ctx, cancel := context.WithTimeout(r.Context(), await.Timeout)
	defer cancel()
	var reserved memory.Reservation
	release, err := fetcher.ReadReserved(ctx, func() (_ func(), err error) {
		reserved, err = a.reserve(ctx, memory.Admin, fetcher.BytesMax)
		return reserved.Release, err
	})
	if err != nil {
		return err
	}
	defer release()
	batch := takeBatch(fetcher.BytesMax)
	defer putBatch(batch)
	header, err := fetcher.Encode(batch)
	if err != nil {
		return err
	}
	reserved.Resize(2 * len(batch.Data)) // the records and their encoding
	if batch.Count == 0 && slices.ContainsFunc(header.Cursors, func(c bulk.Cursor) bool { return c.Error != "" }) {
		if _, err := a.target(r, v, auth.Read); core.KindOf(err) == core.NotExist {
			return err // it was deleted during the read
		}
	}
	_ = writeFrame(w, header, batch) // fails only if the client is gone
	return nil
}

// writeFrame sends a frame without delay. A client that does not read it in time is disconnected.
func writeFrame(w http.ResponseWriter, header any, b *bulk.Batch) error {
	control := http.NewResponseController(w)
	_ = control.SetWriteDeadline(time.Now().Add(transferTimeout)) // fails only if the client is gone
	defer control.SetWriteDeadline(time.Time{})
	w.Header().Set("Content-Type", bulk.ContentType)
	if err := bulk.WriteFrame(w, header, b.Data); err != nil {
		return err
	}
	return control.Flush()
}
