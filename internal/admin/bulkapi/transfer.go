package bulkapi

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strconv"
	"time"

	"trine/internal/admin/await"
	"trine/internal/core"
	"trine/internal/service/auth"
	"trine/internal/service/bulk"
	"trine/internal/service/httpjson"
	"trine/internal/service/monitor"
	"trine/internal/util/memory"
)

// Produce stores the batch in the request body, and responds with the outcome of each message.
func (a *API) Produce(v *monitor.Viewer, w http.ResponseWriter, r *http.Request) error {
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
	sticky, err := strconv.ParseUint(cmp.Or(r.URL.Query().Get("sticky"), "0"), 10, 31)
	if err != nil {
		return core.Fail("produce", core.Invalid, "sticky must be a non-negative 32-bit integer")
	}
	t.Sticky = int(sticky)
	if err := a.o.Survey.Messages.CheckAvailable(t); err != nil { // unlike a basic.nack, this shows that nothing was stored
		return err
	}
	reserved, err := a.reserve(r.Context(), memory.Requests, int(r.ContentLength))
	if err != nil {
		return err
	}
	defer reserved.Release()
	messages, err := readBatch(w, r)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), transferTimeout)
	defer cancel()
	results := &bulk.Results{Outcomes: make([]bulk.Outcome, len(messages))}
	p.Produce(ctx, bulk.Caller{Principal: v.Principal, Client: auth.InfoOf(r)}, t, messages, results)
	auth.RecordDenial(r, results.Err())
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
func (a *API) Seek(v *monitor.Viewer, r *http.Request) (any, error) {
	var req bulk.Seek
	if err := httpjson.Decode(r.Body, &req); err != nil {
		return nil, err
	}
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
func (a *API) Commit(v *monitor.Viewer, r *http.Request) error {
	if err := a.o.CheckWritable("commit offsets"); err != nil {
		return err
	}
	var req bulk.Commit
	if err := httpjson.Decode(r.Body, &req); err != nil {
		return err
	}
	t, err := a.authorizedTarget(r, v, auth.Read)
	if err == nil {
		err = a.authorizeGroup(r, v, t, req.Group)
	}
	if err != nil {
		return err
	}
	return a.o.Survey.Commit(r.Context(), t, &req)
}

// Fetch responds with the next batch of messages of a topic or stream.
func (a *API) Fetch(v *monitor.Viewer, w http.ResponseWriter, r *http.Request) error {
	var req bulk.Fetch
	if err := httpjson.Decode(httpjson.LimitBody(w, r, 1<<20), &req); err != nil {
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
	size, err := strconv.ParseUint(cmp.Or(r.URL.Query().Get("bytes"), "0"), 10, 31)
	if err != nil {
		return core.Fail("fetch", core.Invalid, "bytes must be a non-negative 32-bit integer")
	}
	fetcher.BytesMax = a.batchSize(int(size))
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
