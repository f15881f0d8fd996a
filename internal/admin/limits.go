package admin

import (
	"net/http"

	"trine/internal/service/limits"
)

// ServeLimits adds the routes, definitions and warnings for the limits of tenants. Call it before Begin.
func (a *Admin) ServeLimits(l *limits.Limiter) {
	a.limits = l
	a.Route(l.Routes()...)
	a.Define(l)
	a.mux.HandleFunc("GET "+limits.UsagePath, a.servePeers(func(*side, *http.Request) (any, error) { return l.LocalUsage(), nil }))
}
