package bulkapi

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"math"
	"net"
	"net/http"
	"time"

	"trine/internal/admin/await"
	"trine/internal/core"
	"trine/internal/service/auth"
	"trine/internal/service/bulk"
	"trine/internal/service/httpjson"
	"trine/internal/service/monitor"
	"trine/internal/util/ctxtime"
	"trine/internal/util/memory"
	"trine/internal/util/uptime"
)

// stepBytesMax is the length limit of a line in the request body of a subscription.
const stepBytesMax = 1 << 10

// SubscribeQuery is the query of Subscribe.
type SubscribeQuery struct {
	Selection
	Max        int  `query:"max" minimum:"1" doc:"the most messages to receive"`
	Drain      bool `query:"drain" doc:"end when the queue is empty"`
	Attributes bool `query:"attributes" doc:"include the attributes of each message"`
	Get        bool `query:"get" doc:"take messages with basic.get; their attributes are the fields of RabbitMQ's management API"`
}

// Subscribe consumes from a queue for as long as the request lasts. When it ends, unacknowledged messages are requeued.
func (a *API) Subscribe(w http.ResponseWriter, call *httpjson.Request, q SubscribeQuery) error {
	r, v := a.open(call, q.Selection)
	if err := a.o.CheckWritable("consume from queue"); err != nil {
		return err
	}
	sub, err := a.openSubscription(v, r, q)
	if err != nil {
		return err
	}
	defer sub.Close()
	// Neither a stopping node nor a loss of access waits for the client's next step.
	authorized, revoke := context.WithCancelCause(a.running)
	defer revoke(nil)
	defer a.o.Subscribers.add(sub, revoke)()
	go a.watchAccess(&request{r.Clone(authorized), r.Selection}, revoke)
	defer interruptReads(authorized, w)()
	lines := bufio.NewScanner(r.Body)
	lines.Buffer(nil, stepBytesMax)
	var sizer bulk.Sizer
	for sent, began := 0, uptime.Now(); lines.Scan(); {
		sizer.Observe(sent, uptime.Since(began)) // the next step shows that the client has received the batch
		began = uptime.Now()
		var ok bool
		if sent, ok = a.serveStep(w, r, sub, lines.Bytes(), a.batchSize(sizer.Bytes())); !ok {
			return nil
		}
	}
	if cause := context.Cause(authorized); cause != nil && cause != context.Canceled {
		_ = writeFrame(w, bulk.Delivered{Error: await.Explain(cause)}, &bulk.Batch{})
	}
	return nil
}

// accessCheckInterval limits how long a subscriber that has lost access keeps its unacknowledged messages.
const accessCheckInterval = 2 * time.Second

// watchAccess calls revoke when the subscriber may no longer consume. It returns when the request's context ends.
func (a *API) watchAccess(r *request, revoke context.CancelCauseFunc) {
	for ctxtime.Sleep(r.Context(), accessCheckInterval) == nil {
		if err := a.reauthorize(r); core.KindOf(err) == core.Denied || core.KindOf(err) == core.NotExist {
			revoke(err) // NotExist: the queue is no longer visible to the user
			return
		}
	}
}

// reauthorize returns an error if the subscriber was deleted or has lost its permission, or if its token has expired.
func (a *API) reauthorize(r *request) error {
	v, err := a.o.Authenticate(r.Request)
	if err == nil {
		_, err = a.authorizedTarget(r, v, auth.Read)
	}
	return err
}

// interruptReads makes reads of the request body fail when ctx ends. The handler must call stop before it returns.
func interruptReads(ctx context.Context, w http.ResponseWriter) (stop func()) {
	finished := make(chan struct{})
	cancel := context.AfterFunc(ctx, func() {
		defer close(finished)
		_ = http.NewResponseController(w).SetReadDeadline(time.Now()) // fails only if the client is gone
	})
	return func() {
		if !cancel() {
			<-finished
		}
	}
}

func (a *API) openSubscription(v *monitor.Viewer, r *request, q SubscribeQuery) (bulk.Subscription, error) {
	t, err := a.authorizedTarget(r, v, auth.Read)
	if err != nil {
		return nil, err
	}
	p, err := a.protocol(t)
	if err != nil {
		return nil, err
	}
	subscriber, ok := p.(bulk.Subscriber)
	if !ok || t.Kind != bulk.Queue {
		return nil, &core.Error{Op: "subscribe to", Name: t.Name, Kind: core.Invalid, Detail: "a " + t.Kind + " is read with seek and fetch"}
	}
	o := bulk.SubscribeOptions{Max: cmp.Or(q.Max, math.MaxInt), Drain: q.Drain, Attributes: q.Attributes, Get: q.Get}
	if t.Streams[0].Queue.AutoDelete && !o.Get {
		return nil, &core.Error{Op: "consume from queue", Name: t.Name, Kind: core.Invalid, Detail: "it is an auto-delete queue, " +
			"which is deleted with its messages when its last consumer exits; use trine consume --peek or trine queue get --take"}
	}
	ctx, cancel := context.WithTimeout(r.Context(), await.Timeout)
	defer cancel()
	client := auth.InfoOf(r.Request)
	if local, ok := r.Context().Value(http.LocalAddrContextKey).(net.Addr); ok {
		client.Local = local
	}
	return subscriber.Subscribe(ctx, bulk.Caller{Principal: v.Principal, Client: client}, t, o)
}

// serveStep responds to one line of the request body. It returns the size of the batch, and whether the subscription
// continues.
func (a *API) serveStep(w http.ResponseWriter, r *request, sub bulk.Subscription, line []byte, bytesMax int) (int, bool) {
	batch := takeBatch(bytesMax)
	defer putBatch(batch)
	header, err := a.step(r, sub, line, batch)
	if err != nil {
		_ = writeFrame(w, bulk.Delivered{Error: await.Explain(err), Retry: bulk.Temporary(err)}, &bulk.Batch{})
		return 0, false
	}
	// The batch is sent even if memory is short, because the client's acknowledgments free memory.
	a.o.Account.Add(memory.Responses, len(batch.Data))
	defer a.o.Account.Add(memory.Responses, -len(batch.Data))
	return len(batch.Data), writeFrame(w, header, batch) == nil
}

func (a *API) step(r *request, sub bulk.Subscription, line []byte, batch *bulk.Batch) (bulk.Delivered, error) {
	var step bulk.Step
	if err := httpjson.Decode(bytes.NewReader(line), &step); err != nil {
		return bulk.Delivered{}, err
	}
	if err := a.reauthorize(r); err != nil {
		return bulk.Delivered{}, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), await.Timeout)
	defer cancel()
	header, err := sub.Step(ctx, step, batch)
	if err != nil { // if the user or the queue was deleted during the step, that is the better explanation
		if cause := a.reauthorize(r); core.KindOf(cause) == core.Denied || core.KindOf(cause) == core.NotExist {
			err = cause
		}
	}
	return header, err
}
