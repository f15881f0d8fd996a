package mqttapi

import (
	"cmp"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/mqtt"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
	"trine/internal/service/monitor"
)

// Options are the dependencies of the routes.
type Options struct {
	Gate     *auth.Gate
	Core     front.Core
	Server   *mqtt.Server
	Exchange string // mqtt.exchange, whose permissions apply to retained messages
	HasVHost func(name string) bool
	Survey   func() (*monitor.Survey, error) // for the backlogs of sessions
}

type server struct{ Options }

// allowIn is like Request.Allow, but also requires access to a virtual host.
func (s *server) allowIn(r *httpjson.Request, vhost string, needs ...auth.Need) error {
	enters := func() bool { return s.Gate.MayEnter(r.Caller, vhost) }
	if !enters() && (front.Agreed(r.Context(), s.Core.Cluster()) != nil || !enters()) {
		needs = append([]auth.Need{auth.VHostAccess(vhost)}, needs...) // fails, and names the cause
	}
	return r.Allow(needs...)
}

// findVHost returns an error unless a virtual host exists. Call it after authorization, which must not reveal that.
func (s *server) findVHost(r *httpjson.Request, name string) error {
	if s.HasVHost(name) {
		return nil
	}
	if err := front.Agreed(r.Context(), s.Core.Cluster()); err != nil || s.HasVHost(name) {
		return err
	}
	return &core.Error{Op: "find virtual host", Name: name, Kind: core.NotExist}
}

// Routes returns the routes for MQTT sessions and retained messages.
func Routes(o Options) []httpjson.Route {
	s := &server{o}
	spec := func(pattern string, summary string) httpjson.Spec {
		return httpjson.Spec{Pattern: pattern, Access: httpjson.AnyTag, Summary: summary}
	}
	return []httpjson.Route{
		httpjson.Read(spec("GET mqtt/sessions", "List MQTT sessions (requires the monitoring tag)"), s.listSessions),
		httpjson.Read(spec("GET mqtt/session", "Get an MQTT session (requires the monitoring tag)"), s.describeSession),
		httpjson.Change(spec("DELETE mqtt/session", "Disconnect an MQTT client, and delete its session and queue "+
			"(requires the administrator tag, and the configure permission for the queue)"), s.deleteSession),
		httpjson.Read(spec("GET mqtt/retained", "List retained messages (requires the permissions to subscribe)"), s.listRetained),
		httpjson.Read(spec("GET mqtt/retained/message", "Get a retained message (requires the permissions to subscribe)"), s.describeRetained),
		httpjson.Change(spec("DELETE mqtt/retained/message", "Delete a retained message (requires the permissions to publish)"), s.deleteRetained),
	}
}

// requireTag refuses a caller who lacks auth.MonitoringTag or auth.AdministratorTag. The latter includes the former.
// Unlike with httpjson.Monitoring, an access rule for the cluster does not replace the tag.
func (s *server) requireTag(r *httpjson.Request, tag string) error {
	if v := monitor.ViewerOf(s.Gate, r.Caller); tag == auth.MonitoringTag && !v.Monitors() || tag == auth.AdministratorTag && !v.Administers() {
		return v.MissingTag(tag)
	}
	return nil
}

// VHostQuery selects a virtual host.
type VHostQuery struct {
	VHost string `query:"vhost" doc:"the virtual host (default /)"`
}

func (q VHostQuery) vhost() string { return cmp.Or(q.VHost, "/") }
