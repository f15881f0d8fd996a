package login

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync/atomic"
	"time"

	"trine/internal/admin/await"
	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
)

// PortalRoute is the only route that accepts requests from pages of other sites. Its handler checks the origin, so
// the server must exempt it from cross-origin protection.
const PortalRoute = "POST /login"

// Sessions creates and ends the sessions of a node that serves.
type Sessions struct {
	gate    *auth.Gate
	cluster front.Cluster
	log     *slog.Logger

	singlePageClient atomic.Bool // see grant.Client.SinglePage
}

// NewSessions returns the Sessions for the users of a gate.
func NewSessions(gate *auth.Gate, cluster front.Cluster, log *slog.Logger) *Sessions {
	return &Sessions{gate: gate, cluster: cluster, log: log}
}

// Handler serves the login routes, also while the node starts or stops.
type Handler struct {
	// Sessions returns the node's Sessions, or the reason why the node does not serve.
	Sessions func() (*Sessions, error)
}

// AddRoutes registers all routes except that of WhoAmI, which RabbitMQ's management API may serve instead.
func (h Handler) AddRoutes(mux *httpjson.Mux) {
	mux.HandleFunc("POST /api/login", h.logIn)
	mux.HandleFunc("DELETE /api/login", h.logOut)
	mux.HandleFunc("GET /api/login", h.loginEndpoint(describeLogins))
	mux.HandleFunc("POST /api/login/sso", h.loginEndpoint(beginCodeFlow))
	mux.HandleFunc("POST /api/login/renew", h.loginEndpoint(renewSession))
	mux.HandleFunc("GET /"+callbackPath, h.loginRedirect("../../", finishCodeFlow))
	mux.HandleFunc(PortalRoute, h.loginRedirect("./", acceptPortalToken))
}

// Limits of a login form's size, and of the time in which it must arrive.
const (
	formMax     = 8 << 10
	formTimeout = 10 * time.Second
)

// parseLoginForm reads a form that arrives before any login, within limits of size and time.
func parseLoginForm(w http.ResponseWriter, r *http.Request, bytesMax int64) error {
	r.Body = http.MaxBytesReader(w, r.Body, bytesMax)
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(formTimeout)) // fails only without a connection
	if err := r.ParseForm(); err != nil {
		return fmt.Errorf("invalid login form: %w", err)
	}
	return nil
}

// notLoggedIn writes an error in RabbitMQ's format. It includes the reason if the caller may know it.
func notLoggedIn(w http.ResponseWriter, err error) {
	if core.KindOf(err) != core.Denied {
		refuse(w, http.StatusServiceUnavailable, "service_unavailable", await.Explain(err))
		return
	}
	reason := "Not_Authorized"
	if e, ok := errors.AsType[*core.Error](err); ok && e.Detail != "" {
		reason = e.Detail
	}
	refuse(w, http.StatusUnauthorized, "not_authorized", reason)
}

func refuse(w http.ResponseWriter, status int, what, reason string) {
	write(w, status, map[string]string{"error": what, "reason": reason})
}

func write(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(v) // fails only if the client is gone
}
