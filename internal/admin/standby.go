package admin

import (
	"errors"
	"net/url"

	"trine/internal/core"
	"trine/internal/standby/driver"
)

// ServeSites serves the routes of standby links, and applies the cluster's role to other routes. It must be called
// before Begin.
func (a *Admin) ServeSites(d *driver.Driver) {
	a.sites = d
	for _, pattern := range d.Routes() {
		a.mux.Handle(pattern, d)
	}
	a.Route(d.LostRoutes()...)
}

func (a *Admin) role() driver.Role {
	if a.sites == nil {
		return driver.Role{}
	}
	return a.sites.Role()
}

// checkWritable returns an error if a standby link has made the whole cluster read-only.
func (a *Admin) checkWritable(op string) error {
	if role := a.role(); role.ReadOnly {
		return core.Fail(op, core.NotWritable, "%s", role.NotPrimary)
	}
	return nil
}

// checkRole returns why the cluster's role fails a readiness probe. The probe needs no login, so the error does not
// name the link.
func (a *Admin) checkRole(probe url.Values) error {
	switch role := a.role(); {
	case probe.Has("role") && role.NotPrimary != "":
		return errors.New("this cluster is not the primary; see trine link list")
	case role.Fenced && !probe.Has("replicas"): // a fenced cluster must still be able to restart and rejoin
		return errors.New("this cluster is fenced, because its standby was promoted; see trine link list")
	}
	return nil
}
