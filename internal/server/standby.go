package server

import (
	"trine/internal/service/links"
	"trine/internal/standby/driver"
)

// serveStandby adds the driver of standby links. It must run before the protocols open their listeners, so that a
// node that is not a primary never serves a client.
func (s *server) serveStandby() {
	h := s.host
	d := driver.New(driver.Options{Core: s.seam, Manager: h.Links, Gate: h.Gate, Budget: h.Budget,
		Roster: s.admin.Roster(), Clock: h.Clock, Log: s.log, Survey: s.admin.Survey, Protocol: s.admin.BulkProtocol,
		Resume: s.node.Resume})
	h.Closing(d.Close)
	h.Links.Register(links.Standby, d)
	s.admin.ServeSites(d)
}
