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
)

// done is an answer without a body.
type done struct{}

// servePeers responds with the result of fn as JSON, but only to other nodes. Those have checked the user's permissions.
func (a *Admin) servePeers(fn func(*side, *http.Request) (any, error)) http.HandlerFunc {
	return a.answer(func(c *side, r *http.Request) (any, error) {
		if !c.nodes.Signed(r) {
			return nil, stranger{auth.ErrNoLogin}
		}
		return fn(c, r)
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
