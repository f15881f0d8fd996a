package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"trine/internal/admin/await"
	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/auth"
	"trine/internal/front/bulk"
	"trine/internal/front/httpjson"
	"trine/internal/front/interop"
	"trine/internal/front/monitor"
	"trine/internal/front/socket"
)

const (
	// bulkTimeout limits each upload, download and wait for acknowledgments.
	bulkTimeout = 30 * time.Second
	// bulkRequestMax is the size limit of a produce request, unless the node's limit for all requests is lower.
	bulkRequestMax = core.RequestBytesMax
	// batchCopies is how many copies of a batch exist while a node converts it.
	batchCopies = 4
)

// bulkAPI is the state of the routes that transfer messages in batches.
type bulkAPI struct {
	protocols  map[interop.Protocol]bulk.Protocol
	budget     *socket.Budget
	requestMax int
	running    context.Context // ends when the node stops
	stop       context.CancelFunc

	subscribers subscribers

	mu       sync.Mutex
	reserved int // bytes of the budget
}

// ServeBulk registers a protocol for the bulk routes. It must be called before Begin.
func (a *Admin) ServeBulk(name interop.Protocol, p bulk.Protocol) { a.bulk.protocols[name] = p }

// LimitBulk sets the memory budget and the request size limit of the bulk routes. It must be called before Begin.
func (a *Admin) LimitBulk(budget *socket.Budget, requestMax int) {
	a.bulk.budget, a.bulk.requestMax = budget, min(requestMax, bulkRequestMax)
}

func (a *Admin) routeBulk() {
	a.bulk.protocols = map[interop.Protocol]bulk.Protocol{}
	a.bulk.running, a.bulk.stop = context.WithCancel(context.Background())
	a.LimitBulk(socket.NewBudget(socket.NodeBytesMax), bulkRequestMax)
	a.mux.HandleFunc("GET /api/trine/v1/bulk/target", a.view(a.describeTarget))
	a.mux.HandleFunc("POST /api/trine/v1/bulk/produce", a.transfer(a.produce))
	a.mux.HandleFunc("POST /api/trine/v1/bulk/seek", a.view(a.seek))
	a.mux.HandleFunc("POST /api/trine/v1/bulk/fetch", a.transfer(a.fetch))
	a.mux.HandleFunc("POST /api/trine/v1/bulk/commit", a.view(a.commit))
	a.mux.HandleFunc("POST /api/trine/v1/bulk/subscribe", fullDuplex(a.transfer(a.subscribe)))
}

// transfer is like view for a handler that applies its own limits and writes its own response unless it fails.
func (a *Admin) transfer(fn func(*side, *monitor.Viewer, http.ResponseWriter, *http.Request) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		c, v, err := a.authenticate(r)
		if err == nil {
			err = fn(c, v, w, r)
		}
		if err != nil {
			a.answer(func(*side, *http.Request) (any, error) { return nil, err })(w, r)
		}
	}
}

func (a *Admin) authenticate(r *http.Request) (*side, *monitor.Viewer, error) {
	c, err := a.seam()
	if err != nil {
		return nil, nil, err
	}
	v, err := c.viewer(r)
	return c, v, err
}

func (b *bulkAPI) protocol(t *bulk.Target) (bulk.Protocol, error) {
	if p := b.protocols[t.Protocol]; p != nil {
		return p, nil
	}
	return nil, core.Fail("access "+t.Kind, core.Invalid, "%s is disabled on this node; send the request to another node", t.Protocol)
}

// reserve waits until the node has memory for a batch of n bytes, and counts it in the budget until release is called.
// All batches together take at most a quarter of the budget, but a single one is admitted whatever its size.
func (b *bulkAPI) reserve(ctx context.Context, n int) (release func(), err error) {
	n *= batchCopies
	ctx, cancel := context.WithTimeout(ctx, await.Timeout)
	defer cancel()
	for !b.tryReserve(n) {
		select {
		case <-time.After(10 * time.Millisecond):
		case <-ctx.Done():
			return nil, core.Fail("transfer messages", core.Unavailable, "the node is low on memory (--memory-max); retry later")
		}
	}
	b.budget.Keep(n)
	return func() {
		b.budget.Keep(-n)
		b.mu.Lock()
		defer b.mu.Unlock()
		b.reserved -= n
	}, nil
}

// batchSize returns the size of a batch for a client that wants the given size. A batch exceeds bulk.BatchBytes only
// while the node has memory to spare.
func (b *bulkAPI) batchSize(want int) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.budget.Near() {
		return bulk.BatchBytes
	}
	spare := int(b.budget.Max()/4) - b.reserved
	return max(min(want, bulk.LargeBatchBytes, spare/batchCopies), bulk.BatchBytes)
}

func (b *bulkAPI) tryReserve(n int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.reserved > 0 && (b.budget.Short() || int64(b.reserved+n) > b.budget.Max()/4) {
		return false
	}
	b.reserved += n
	return true
}

func (a *Admin) describeTarget(c *side, v *monitor.Viewer, r *http.Request) (any, error) {
	front.Agreed(r.Context(), c.Cluster()) // without a quorum, the last known metadata is used
	op := auth.Op(cmp.Or(r.URL.Query().Get("operation"), string(auth.Read)))
	if op != auth.Read && op != auth.Write {
		return nil, core.Fail("find queue or topic", core.Invalid, "invalid operation %q (use read or write)", op)
	}
	t, err := c.bulkTargetOrExchange(r, v, op, c.bulkTarget)
	if err != nil {
		return nil, err
	}
	t.BytesMax = a.bulk.requestMax
	return t, nil
}

// bulkTargetOrExchange returns the exchange in the request's parameters, or else the result of find.
func (s *side) bulkTargetOrExchange(r *http.Request, v *monitor.Viewer, op auth.Op,
	find func(*http.Request, *monitor.Viewer, auth.Op) (*bulk.Target, error)) (*bulk.Target, error) {
	q := r.URL.Query()
	if !q.Has("exchange") {
		return find(r, v, op)
	}
	t := &bulk.Target{Protocol: "amqp", Kind: bulk.Exchange, VHost: cmp.Or(q.Get("vhost"), "/"), Name: q.Get("exchange")}
	if !v.Sees(t.Protocol, t.VHost, t.Name) {
		if d := s.visibilityDenial(v, op, t.Protocol, t.VHost, t.Name); d != nil {
			return nil, d
		}
		return nil, &core.Error{Op: "find exchange", Name: t.Name, Kind: core.NotExist}
	}
	return t, nil
}

func (a *Admin) produce(c *side, v *monitor.Viewer, w http.ResponseWriter, r *http.Request) error {
	if err := a.checkWritable("produce"); err != nil {
		return err
	}
	t, err := c.bulkTargetOrExchange(r, v, auth.Write, c.authorizedTarget)
	if err != nil {
		return err
	}
	p, err := a.bulk.protocol(t)
	if err != nil {
		return err
	}
	if r.ContentLength < 1 || r.ContentLength > int64(a.bulk.requestMax) {
		return core.Fail("produce", core.Invalid, "the request must have a Content-Length of 1 to %d bytes", a.bulk.requestMax)
	}
	sticky, err := strconv.ParseUint(cmp.Or(r.URL.Query().Get("sticky"), "0"), 10, 31)
	if err != nil {
		return core.Fail("produce", core.Invalid, "sticky must be a non-negative 32-bit integer")
	}
	t.Sticky = int(sticky)
	if err := c.survey.CheckAvailable(t); err != nil { // unlike a basic.nack, this shows that nothing was stored
		return err
	}
	release, err := a.bulk.reserve(r.Context(), int(r.ContentLength))
	if err != nil {
		return err
	}
	defer release()
	messages, err := readBatch(w, r)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), bulkTimeout)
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
	_ = control.SetReadDeadline(time.Now().Add(bulkTimeout)) // fails only if the client is gone
	data := make([]byte, r.ContentLength)
	if _, err := io.ReadFull(r.Body, data); err != nil {
		return nil, &core.Error{Op: "read request", Kind: core.Invalid, Err: err}
	}
	_ = control.SetReadDeadline(time.Time{})
	return bulk.Decode(nil, data)
}

func (a *Admin) seek(c *side, v *monitor.Viewer, r *http.Request) (any, error) {
	var req bulk.Seek
	if err := decode(r, &req); err != nil {
		return nil, err
	}
	t, err := c.authorizedTarget(r, v, auth.Read)
	if err == nil && req.Group != "" {
		err = a.authorizeGroup(c, r, v, t, req.Group)
	}
	if err != nil {
		return nil, err
	}
	return c.survey.Seek(r.Context(), t, &req)
}

func (a *Admin) commit(c *side, v *monitor.Viewer, r *http.Request) (any, error) {
	if err := a.checkWritable("commit offsets"); err != nil {
		return nil, err
	}
	var req bulk.Commit
	if err := decode(r, &req); err != nil {
		return nil, err
	}
	t, err := c.authorizedTarget(r, v, auth.Read)
	if err == nil {
		err = a.authorizeGroup(c, r, v, t, req.Group)
	}
	if err != nil {
		return nil, err
	}
	return done{}, c.survey.Commit(r.Context(), t, &req)
}

func (a *Admin) fetch(c *side, v *monitor.Viewer, w http.ResponseWriter, r *http.Request) error {
	var req bulk.Fetch
	if err := httpjson.Decode(http.MaxBytesReader(w, r.Body, 1<<20), &req); err != nil {
		return err
	}
	t, err := c.authorizedTarget(r, v, auth.Read)
	if err == nil && req.Group != "" {
		err = a.authorizeGroup(c, r, v, t, req.Group)
	}
	if err != nil {
		return err
	}
	p, err := a.bulk.protocol(t)
	if err != nil {
		return err
	}
	fetcher, err := c.survey.NewFetcher(t, p, &req)
	if err != nil {
		return err
	}
	size, err := strconv.ParseUint(cmp.Or(r.URL.Query().Get("bytes"), "0"), 10, 31)
	if err != nil {
		return core.Fail("fetch", core.Invalid, "bytes must be a non-negative 32-bit integer")
	}
	fetcher.BytesMax = a.bulk.batchSize(int(size))
	ctx, cancel := context.WithTimeout(r.Context(), await.Timeout)
	defer cancel()
	release, err := fetcher.ReadReserved(ctx, func() (func(), error) { return a.bulk.reserve(ctx, fetcher.BytesMax) })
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
	if batch.Count == 0 && slices.ContainsFunc(header.Cursors, func(c bulk.Cursor) bool { return c.Error != "" }) {
		if _, err := c.bulkTarget(r, v, auth.Read); core.KindOf(err) == core.NotExist {
			return err // it was deleted during the read
		}
	}
	_ = writeFrame(w, header, batch) // fails only if the client is gone
	return nil
}

var batchPool = sync.Pool{New: func() any { return new(bulk.Batch) }}

func takeBatch(bytesMax int) *bulk.Batch {
	b := batchPool.Get().(*bulk.Batch)
	b.BytesMax = bytesMax
	return b
}

func putBatch(b *bulk.Batch) {
	if b.Reset(); cap(b.Data) <= 2*bulk.BatchBytes {
		batchPool.Put(b)
	}
}

// writeFrame sends a frame without delay. A client that does not read it in time is disconnected.
func writeFrame(w http.ResponseWriter, header any, b *bulk.Batch) error {
	control := http.NewResponseController(w)
	_ = control.SetWriteDeadline(time.Now().Add(bulkTimeout)) // fails only if the client is gone
	defer control.SetWriteDeadline(time.Time{})
	w.Header().Set("Content-Type", bulk.ContentType)
	if err := bulk.WriteFrame(w, header, b.Data); err != nil {
		return err
	}
	return control.Flush()
}
