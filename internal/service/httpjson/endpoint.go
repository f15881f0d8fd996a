package httpjson

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/auth"
	"trine/internal/service/operation"
)

// The default limits of a request.
const (
	bodyLimit      = 1 << 20
	requestTimeout = 10 * time.Second
)

// API serves routes for one node.
type API struct {
	Gate    *auth.Gate
	Cluster front.Cluster
	Nodes   *auth.Nodes // recognizes the requests of other nodes; it is optional
}

// Request is an authenticated request.
type Request struct {
	*http.Request
	Caller   auth.Principal // the zero value if another node has sent the request
	Planning Planning       // of a change

	api      API
	fromNode bool
}

// Serve authenticates and authorizes a request, and passes it to the route's handler.
func (a API) Serve(route *Route, w http.ResponseWriter, r *http.Request) {
	if route.FullDuplex {
		control := http.NewResponseController(w)
		_ = control.EnableFullDuplex() // all of the node's HTTP servers support it
		if r.ProtoMajor == 1 {
			w.Header().Set("Connection", "close")
		}
		defer func() { _ = control.SetReadDeadline(time.Now()) }() // otherwise the server waits for the end of the request body
	}
	timeout := cmp.Or(route.Timeout, requestTimeout)
	if timeout != NoTimeout {
		ctx, cancel := context.WithTimeout(r.Context(), timeout)
		defer cancel()
		r = r.WithContext(ctx)
	}
	if route.Body != reflect.TypeFor[Binary]() {
		r.Body = LimitBody(w, r, cmp.Or(route.BodyLimit, bodyLimit))
	}
	fail := func(err error) {
		auth.RecordDenial(r, err)
		if errors.Is(err, context.DeadlineExceeded) {
			err = a.explainTimeout(err, timeout)
		}
		WriteProblem(w, Status(err), core.KindOf(err), err)
	}
	request := &Request{Request: r, api: a, fromNode: route.Access == Monitoring && a.Nodes != nil && a.Nodes.Signed(r)}
	if !request.fromNode {
		var ok bool
		if request.Caller, ok = a.Authenticate(w, r, fail); !ok {
			return
		}
		if err := request.admit(route.Access); err != nil {
			fail(err)
			return
		}
	}
	if err := route.serve(w, request); err != nil {
		fail(err)
	}
}

// Handler returns a handler that serves the routes.
func (a API) Handler(routes ...Route) *Mux {
	mux := new(Mux)
	for _, route := range routes {
		mux.HandleFunc(route.Method()+" "+route.Path(), func(w http.ResponseWriter, r *http.Request) { a.Serve(&route, w, r) })
	}
	return mux
}

// timeoutError replaces the text of context.DeadlineExceeded.
type timeoutError string

func (e timeoutError) Error() string { return string(e) }
func (timeoutError) Unwrap() error   { return context.DeadlineExceeded }

// explainTimeout returns the error to report for a request that has timed out, with the cause if this node knows it.
func (a API) explainTimeout(err error, timeout time.Duration) error {
	var explained timeoutError
	switch {
	case front.LacksMajority(front.SelfIn(a.Cluster.Nodes())):
		explained = "timed out waiting for the cluster: this node cannot reach a majority of the nodes; " +
			"the request may still take effect; run trine status"
	case timeout == NoTimeout: // only one of its steps has timed out, and the error names that step
		return err
	default:
		explained = timeoutError(fmt.Sprintf("no response from the cluster within %v; the request may still take effect; "+
			"run trine status to check that a majority of the nodes is up", timeout))
	}
	if partial, ok := errors.AsType[*operation.PartialError](err); ok {
		return operation.Partial(partial.Done, explained)
	}
	return explained
}

func (r *Request) admit(access Access) error {
	cluster := auth.Resource{Type: auth.Cluster}
	switch access {
	case Permissions:
		return nil
	case AnyTag:
		account, _ := r.api.Gate.AccountOf(r.Caller)
		tags := []string{auth.AdministratorTag, auth.MonitoringTag, auth.PolicymakerTag, auth.ManagementTag}
		if account.Super || slices.ContainsFunc(tags, func(tag string) bool { return slices.Contains(account.Tags, tag) }) {
			return nil
		}
		return auth.MissingTag(r.Caller, account.Tags, auth.ManagementTag)
	case Monitoring:
		return r.api.Gate.Check(r.Caller, auth.Need{Resource: cluster, Op: auth.Describe})
	}
	return r.api.Gate.Check(r.Caller, auth.Need{Resource: cluster, Op: auth.Alter})
}

// begin is BeginChange for a route. An upload is too large to be buffered.
func (r *Request) begin(buffer bool) error {
	if buffer {
		return BeginChange(r.Request, r.api.Cluster)
	}
	return awaitMetadata(r.Request, r.api.Cluster)
}

// Respond sends a result as JSON.
func (r *Request) Respond(w http.ResponseWriter, status int, result any) {
	if _, none := result.(None); none {
		w.WriteHeader(status)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	e := json.NewEncoder(w)
	if !r.fromNode {
		e.SetIndent("", "  ")
	}
	_ = e.Encode(result) // fails only if the client is gone
}

// Authenticate returns the caller of r, and reports whether it has succeeded. It responds with status 401 if the
// credentials are missing or invalid, and calls fail to respond to any other error.
func (a API) Authenticate(w http.ResponseWriter, r *http.Request, fail func(error)) (auth.Principal, bool) {
	caller, err := auth.Caller(r, a.Gate, a.Cluster)
	if core.KindOf(err) == core.Denied {
		if r.Header.Get(auth.ConsoleHeader) == "" { // the console has its own login form
			w.Header().Set("WWW-Authenticate", `Basic realm="Trine"`)
		}
		if !a.Gate.HasBackends() { // no directory can lock the account
			w.Header().Set("Retry-After", "1")
		}
		auth.RecordDenial(r, err)
		WriteProblem(w, http.StatusUnauthorized, core.Denied, err)
	} else if err != nil {
		fail(err)
	}
	return caller, err == nil
}

// Allow returns an error unless the caller has all the given permissions. Before it refuses, it waits for rules that
// were changed through other nodes. A refusal is recorded as an event.
func (r *Request) Allow(needs ...auth.Need) error {
	err := r.api.Gate.Check(r.Caller, needs...)
	if core.KindOf(err) == core.Denied && front.Agreed(r.Context(), r.api.Cluster) == nil {
		err = r.api.Gate.Check(r.Caller, needs...)
	}
	auth.RecordDenial(r.Request, err)
	return err
}

// StatusError is an error whose HTTP status does not follow from its kind.
type StatusError struct {
	Status int
	Err    error
}

func (e *StatusError) Error() string { return e.Err.Error() }
func (e *StatusError) Unwrap() error { return e.Err }

// Status returns the HTTP status for an error of an authenticated request.
func Status(err error) int {
	if e, ok := errors.AsType[*StatusError](err); ok {
		return e.Status
	}
	var tooLarge *http.MaxBytesError
	switch k := core.KindOf(err); {
	case errors.As(err, &tooLarge):
		return http.StatusRequestEntityTooLarge
	case k == core.Denied:
		return http.StatusForbidden
	case errors.Is(err, context.DeadlineExceeded):
		return http.StatusGatewayTimeout
	case k == core.NotExist:
		return http.StatusNotFound
	case k == core.Invalid || k == core.OutOfRange:
		return http.StatusBadRequest
	case k == core.Exist || k == core.Conflict || k == core.Locked || k == core.NotWritable:
		return http.StatusConflict
	case k == core.Unknown:
		return http.StatusInternalServerError
	}
	return http.StatusServiceUnavailable
}
