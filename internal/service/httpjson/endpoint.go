package httpjson

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/auth"
)

// The limits of a request to an Endpoint.
const (
	bodyLimit      = 1 << 20
	requestTimeout = 10 * time.Second
)

// API creates the handlers of the routes that a protocol adds to Trine's HTTP API.
type API struct {
	Gate    *auth.Gate
	Cluster front.Cluster
}

// Request is an authenticated request.
type Request struct {
	*http.Request
	Caller auth.Principal
	api    API
}

// Authenticate returns the caller of r, and reports whether it has succeeded. It responds with status 401 if the
// credentials are missing or invalid, and calls fail to respond to any other error.
func (a API) Authenticate(w http.ResponseWriter, r *http.Request, fail func(error)) (auth.Principal, bool) {
	caller, err := auth.Caller(r, a.Gate, a.Cluster)
	if core.KindOf(err) == core.Denied {
		if r.Header.Get(auth.ConsoleHeader) == "" { // the console has its own login form
			w.Header().Set("WWW-Authenticate", `Basic realm="Trine"`)
		}
		WriteProblem(w, http.StatusUnauthorized, core.Denied, err)
	} else if err != nil {
		fail(err)
	}
	return caller, err == nil
}

// Endpoint returns a handler that authenticates the caller and responds with the result of handle as JSON. The status
// is 204 if the result is nil, and otherwise 201 for POST and 200 for other methods. handle must call Request.Allow.
func (a API) Endpoint(handle func(*Request) (any, error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
		defer cancel()
		r = r.WithContext(ctx)
		r.Body = LimitBody(w, r, bodyLimit)
		fail := func(err error) {
			if errors.Is(err, context.DeadlineExceeded) {
				err = fmt.Errorf("no response from the cluster within %v, but the request may still take effect: %w", requestTimeout, err)
			}
			WriteProblem(w, Status(err), core.KindOf(err), err)
		}
		caller, ok := a.Authenticate(w, r, fail)
		if !ok {
			return
		}
		switch result, err := handle(&Request{r, caller, a}); {
		case err != nil:
			fail(err)
		case result == nil:
			w.WriteHeader(http.StatusNoContent)
		default:
			w.Header().Set("Content-Type", "application/json")
			if r.Method == http.MethodPost {
				w.WriteHeader(http.StatusCreated)
			}
			_ = json.NewEncoder(w).Encode(result) // fails only if the client is gone
		}
	})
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

// Status returns the HTTP status for an error of an authenticated request.
func Status(err error) int {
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
