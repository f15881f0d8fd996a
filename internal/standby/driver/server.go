package driver

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strconv"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
	"trine/internal/service/links"
	"trine/internal/standby"
	"trine/internal/standby/driver/rules"
)

// The routes below Path. All are POST requests.
const (
	identifyRoute = "identify" // from a new standby, with an administrator's login
	registerRoute = "register"

	stateRoute    = "peer/state" // from the other cluster, with the link's secret
	controlRoute  = "peer/control"
	fetchRoute    = "peer/fetch"
	referralRoute = "peer/referral"
)

const (
	requestBytesMax = 16 << 20
	serveTimeout    = stallTimeoutMax
	progressTimeout = 5 * time.Second
	memoryWait      = 3 * time.Second
	// transferTimeout limits the reading of a request, and the writing of each chunk of a response. A standby with a
	// rate limit reads slowly.
	transferTimeout = time.Minute
)

var errCredential = &core.Error{Op: "authenticate link", Kind: core.Denied,
	Detail: "the link was deleted or replaced in that cluster, or the address belongs to another cluster"}

func (d *Driver) routePeer() {
	d.mux.Handle("POST "+Path+identifyRoute, d.forAdministrators(d.identify))
	d.mux.Handle("POST "+Path+registerRoute, d.forAdministrators(d.register))
	d.mux.HandleFunc("POST "+Path+stateRoute, d.serveState)
	d.mux.HandleFunc("POST "+Path+controlRoute, d.forPeer(d.serveControl))
	d.mux.HandleFunc("POST "+Path+fetchRoute, d.forPeer(d.serveFetch))
	d.mux.HandleFunc("POST "+Path+referralRoute, d.forPeer(d.serveReferral))
}

// onExecutor calls the engine, and waits for its callback.
func onExecutor[T any](ctx context.Context, e *env, call func(done func(T, error))) (T, error) {
	return front.Await(ctx, func(done func(T, error)) { e.post(func() { call(done) }) })
}

// authenticate returns the link or the offer that a request's secret belongs to, or refuses the request.
func (d *Driver) authenticate(r *http.Request) (*localLink, *offer, error) {
	header := r.Header.Get("Authorization")
	if l := d.link.Load(); l != nil && l.accepts(header) {
		return l, nil, nil
	}
	if err := front.Agreed(r.Context(), d.cluster); err != nil { // the link may be new
		return nil, nil, err
	}
	o := d.readOffer() // first, because accepting an offer replaces it with the link
	if l := d.readLink(); l != nil && l.accepts(header) {
		return l, nil, nil
	}
	switch {
	case o == nil || !o.Config.accepts(header):
		auth.Refused(r, "", "invalid secret for a standby link")
		return nil, nil, errCredential
	case d.o.Clock().Wall > o.Expires:
		auth.Refused(r, "", "expired secret for a standby link")
		return nil, nil, errOfferExpired
	}
	return nil, o, nil
}

// serveState returns this cluster's state. It needs no worker, so it also works while the cluster is starting.
func (d *Driver) serveState(w http.ResponseWriter, r *http.Request) {
	var state standby.State
	l, _, err := d.authenticate(r)
	if l != nil {
		state = l.state
	}
	respond(w, marshal(state), err)
}

// forPeer returns a handler for requests from the other cluster. serve writes the response unless it fails.
func (d *Driver) forPeer(serve func(context.Context, http.ResponseWriter, *localLink, []byte) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), serveTimeout)
		defer cancel()
		defer context.AfterFunc(d.running, cancel)()
		l, o, err := d.authenticate(r)
		if o != nil {
			l, err = d.acceptOffer(ctx, o)
		}
		var request []byte
		if err == nil {
			control := http.NewResponseController(w)
			_ = control.SetReadDeadline(time.Now().Add(transferTimeout)) // fails only if the client is gone
			request, err = io.ReadAll(httpjson.LimitBody(w, r, requestBytesMax))
			_ = control.SetReadDeadline(time.Time{})
		}
		if err == nil {
			err = serve(ctx, w, l, request)
		}
		if err != nil {
			respond(w, nil, err)
		}
	}
}

// respond sends a response or an error. It disconnects a client that stops reading.
func respond(w http.ResponseWriter, response []byte, err error) {
	if errors.Is(err, context.Canceled) {
		err = &core.Error{Op: "serve link", Kind: core.Shut}
	}
	if kind := core.KindOf(err); kind == core.Denied {
		httpjson.WriteProblem(w, http.StatusUnauthorized, kind, err)
		return
	} else if err != nil {
		httpjson.WriteProblem(w, httpjson.Status(err), kind, err)
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Length", strconv.Itoa(len(response)))
	_ = writeChunks(w, response) // fails only if the client is gone
}

func writeChunks(w http.ResponseWriter, data []byte) error {
	control := http.NewResponseController(w)
	defer control.SetWriteDeadline(time.Time{})
	for chunk := range slices.Chunk(data, 4*chunkBytes) {
		_ = control.SetWriteDeadline(time.Now().Add(transferTimeout)) // if this fails, so does Write
		if _, err := w.Write(chunk); err != nil {
			return err
		}
	}
	return control.Flush()
}

// serveControl passes a request to the worker, on whichever node it runs.
func (d *Driver) serveControl(ctx context.Context, w http.ResponseWriter, l *localLink, request []byte) error {
	response, err := d.o.Manager.Send(ctx, l.Name, request)
	if err == nil {
		respond(w, response, nil)
	}
	return err
}

// Serve implements links.Server.
func (r *runner) Serve(ctx context.Context, request []byte) ([]byte, error) {
	return withWorker(ctx, r, func(w *standby.Worker, done func([]byte, error)) { w.Serve(request, done) })
}

func (d *Driver) serveFetch(ctx context.Context, w http.ResponseWriter, l *localLink, request []byte) error {
	waiting, cancel := context.WithTimeout(ctx, memoryWait)
	defer cancel()
	size := min(standby.FetchSize(request), fetchBytesMax(d.o.Budget))
	release, err := d.o.Manager.Acquire(waiting, size)
	if err != nil {
		return core.Fail("fetch", core.Unavailable, "the node is low on memory (--memory-max)")
	}
	defer release()
	selection := rules.New(rules.Options{Choice: l.choice()})
	response, err := onExecutor(ctx, d.env, func(done func([]byte, error)) {
		standby.ServeFetch(d.env, selection, request, size, done)
	})
	if err == nil {
		defer countExcess(d.o.Budget, len(response), size)()
		respond(w, response, nil)
	}
	return err
}

func (d *Driver) callProgress(node core.NodeID, request []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(d.running, progressTimeout)
	defer cancel()
	return d.o.Manager.CallNode(ctx, node, links.Standby, request)
}

// ServeNode implements links.NodeServer. It answers callProgress.
func (d *Driver) ServeNode(ctx context.Context, request []byte) ([]byte, error) {
	return onExecutor(ctx, d.env, func(done func([]byte, error)) { standby.ServeProgress(d.env, request, done) })
}
