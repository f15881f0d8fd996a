package admin

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"trine/internal/admin/await"
	"trine/internal/core"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
	"trine/internal/service/monitor"
)

// done is an answer without a body.
type done struct{}

// serve answers with what fn gives, as JSON, to those who may do op with the cluster.
func (a *Admin) serve(op auth.Op, fn func(*side, *http.Request) (any, error)) http.HandlerFunc {
	return a.answer(func(c *side, r *http.Request) (any, error) {
		if err := c.admit(r, op); err != nil {
			return nil, err
		}
		return fn(c, r)
	})
}

// servePeers is like serve, but only for requests from other nodes. Those have checked the user's permissions.
func (a *Admin) servePeers(fn func(*side, *http.Request) (any, error)) http.HandlerFunc {
	return a.answer(func(c *side, r *http.Request) (any, error) {
		if !c.nodes.Signed(r) {
			return nil, stranger{auth.ErrNoLogin}
		}
		return fn(c, r)
	})
}

// view serves who may see a part of what there is.
func (a *Admin) view(fn func(*side, *monitor.Viewer, *http.Request) (any, error)) http.HandlerFunc {
	return a.answer(func(c *side, r *http.Request) (any, error) {
		v, err := c.viewer(r)
		if err != nil {
			return nil, err
		}
		return fn(c, v, r)
	})
}

// fromNode is the context key that marks a request of another node, whose response needs no indentation.
type fromNode struct{}

// answer responds with the result of fn as JSON. fn must authorize the caller.
func (a *Admin) answer(fn func(*side, *http.Request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), await.Timeout)
		defer cancel()
		r = r.WithContext(ctx)
		r.Body = httpjson.LimitBody(w, r, 1<<20)
		c, err := a.seam()
		var v any
		if err == nil {
			v, err = fn(c, r)
		}
		if _, none := v.(done); none && err == nil {
			w.WriteHeader(http.StatusNoContent)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		if err != nil {
			auth.RecordDenial(r, err)
			if errors.As(err, &stranger{}) && !c.gate.HasBackends() { // no directory can lock the account
				w.Header().Set("Retry-After", "1")
			}
			w.WriteHeader(prepareError(w, err))
			v = httpjson.Problem{Error: await.Explain(err), Kind: core.KindOf(err).String()}
		}
		e := json.NewEncoder(w)
		if ctx.Value(fromNode{}) == nil {
			e.SetIndent("", "  ")
		}
		if err := e.Encode(v); err != nil {
			a.log.Debug("failed to write HTTP response", "err", err)
		}
	}
}

// prepareError returns the HTTP status for err. If the caller must log in, it also sets the header that asks for that.
func prepareError(w http.ResponseWriter, err error) (status int) {
	if errors.As(err, &stranger{}) {
		w.Header().Set("WWW-Authenticate", `Basic realm="Trine"`)
		return http.StatusUnauthorized
	}
	return httpjson.Status(err)
}

// withBody returns a handler that decodes the JSON body of a change, and passes it to fn.
func withBody[T any](fn func(*side, *http.Request, T) (any, error)) func(*side, *http.Request) (any, error) {
	return func(c *side, r *http.Request) (any, error) {
		var body T
		if err := c.decodeChange(r, &body); err != nil {
			return nil, err
		}
		return fn(c, r, body)
	}
}

func decode(r *http.Request, v any) error { return httpjson.Decode(r.Body, v) }

// decodeChange is like decode for an administrative change. See httpjson.BeginChange.
func (s *side) decodeChange(r *http.Request, v any) error {
	if err := decode(r, v); err != nil {
		return err
	}
	return httpjson.BeginChange(r, s.Cluster())
}
