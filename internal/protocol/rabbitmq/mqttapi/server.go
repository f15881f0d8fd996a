package mqttapi

import (
	"net/http"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/mqtt"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
	"trine/internal/service/monitor"
)

const prefix = "/api/trine/v1/mqtt/"

// Options are the dependencies of the routes.
type Options struct {
	httpjson.API
	Server   *mqtt.Server
	Exchange string // mqtt.exchange, whose permissions apply to retained messages
	HasVHost func(name string) bool
	Survey   func() (*monitor.Survey, error) // for the backlogs of sessions
}

type server struct{ Options }

// Register adds the routes to a node's HTTP API.
func Register(handle func(pattern string, h http.Handler), o Options) {
	s := &server{o}
	for route, serve := range map[string]func(*httpjson.Request) (any, error){
		"GET " + prefix + "sessions":            s.listSessions,
		"GET " + prefix + "session":             s.describeSession,
		"DELETE " + prefix + "session":          s.deleteSession,
		"GET " + prefix + "retained":            s.listRetained,
		"GET " + prefix + "retained/message":    s.describeRetained,
		"DELETE " + prefix + "retained/message": s.deleteRetained,
	} {
		handle(route, o.Endpoint(serve))
	}
}

// requireTag refuses a caller who lacks auth.ManagementTag, auth.MonitoringTag or auth.AdministratorTag. Each of them
// includes the previous ones.
func (s *server) requireTag(r *httpjson.Request, tag string) error {
	v, err := monitor.NewViewer(s.Gate, r.Caller)
	if err == nil && (tag == auth.MonitoringTag && !v.Monitors() || tag == auth.AdministratorTag && !v.Administers()) {
		err = v.MissingTag(tag)
	}
	auth.RecordDenial(r.Request, err)
	return err
}

// allowIn is like Request.Allow, but also requires access to a virtual host.
func (s *server) allowIn(r *httpjson.Request, vhost string, needs ...auth.Need) error {
	enters := func() bool { return s.Gate.MayEnter(r.Caller, vhost) }
	if !enters() && (front.Agreed(r.Context(), s.Cluster) != nil || !enters()) {
		needs = append([]auth.Need{auth.VHostAccess(vhost)}, needs...) // fails, and names the cause
	}
	return r.Allow(needs...)
}

// findVHost returns an error unless a virtual host exists. Call it after authorization, which must not reveal that.
func (s *server) findVHost(r *httpjson.Request, name string) error {
	if s.HasVHost(name) {
		return nil
	}
	if err := front.Agreed(r.Context(), s.Cluster); err != nil || s.HasVHost(name) {
		return err
	}
	return &core.Error{Op: "find virtual host", Name: name, Kind: core.NotExist}
}
