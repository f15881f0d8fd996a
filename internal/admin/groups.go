package admin

import (
	"context"
	"net/http"

	"trine/internal/core"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
	"trine/internal/service/monitor"
	"trine/internal/service/operation"
)

func (a *Admin) routeGroups() {
	a.Route(
		httpjson.Read(spec("GET group", httpjson.AnyTag, "Describe a consumer group with its members and partitions"), a.group),
		httpjson.Change(spec("DELETE group", httpjson.AnyTag, "Delete a consumer group that has no members"), a.deleteGroup),
		httpjson.Change(spec("POST group/offsets", httpjson.AnyTag, "Reset a consumer group's offsets"), a.resetGroup),
	)
	a.mux.HandleFunc("POST "+monitor.ChangePath, a.servePeers(a.changeGroup))
}

type groupQuery struct {
	Protocol sharing.Protocol `query:"protocol" required:"true" enum:"kafka,rocketmq"`
	Name     string           `query:"name" required:"true" doc:"the group's name"`
}

func (a *Admin) group(r *httpjson.Request, q groupQuery) (*monitor.Group, error) {
	c, v := a.viewer(r)
	if !v.SeesGroup(q.Name) {
		return nil, &core.Error{Op: "find group", Name: q.Name, Kind: core.NotExist}
	}
	g, err := c.survey.Group(r.Context(), q.Protocol, q.Name)
	if err != nil {
		return nil, err
	}
	return g.For(v), nil
}

// resetGroup requires the permissions that a client needs to commit offsets.
func (a *Admin) resetGroup(r *httpjson.Request, _ httpjson.None, reset monitor.Reset) (*operation.Op[*monitor.Moved], error) {
	mayRead := func(t auth.Type, name string) error {
		return r.Allow(auth.Need{Resource: auth.Resource{Type: t, Name: name}, Op: auth.Read})
	}
	if err := mayRead(auth.Group, reset.Name); err != nil {
		return nil, err
	}
	reset.DryRun = reset.DryRun && !r.Planning.DryRun // the plan must describe the real reset
	return a.side.Load().survey.PlanReset(r.Context(), &reset, func(topic string) error { return mayRead(auth.Queue, topic) })
}

func (a *Admin) deleteGroup(r *httpjson.Request, q groupQuery, _ httpjson.None) (*operation.Op[httpjson.None], error) {
	if err := r.Allow(auth.Need{Resource: auth.Resource{Type: auth.Group, Name: q.Name}, Op: auth.Delete}); err != nil {
		return nil, err
	}
	return a.side.Load().survey.PlanGroupDeletion(r.Context(), q.Protocol, q.Name)
}

// changeGroup changes a group at the request of another node.
func (a *Admin) changeGroup(c *side, r *http.Request) (any, error) {
	return done{}, c.survey.Change(r.Context(), r.URL.Query())
}

// RestoreOffsets has a consumer group go on from there: see survey.Restorer.
func (a *Admin) RestoreOffsets(ctx context.Context, p sharing.Protocol, group string, at []monitor.Progress) error {
	c := a.side.Load()
	if c == nil {
		return &core.Error{Op: "restore offsets of group", Name: group, Kind: core.Unavailable, Detail: "the node is starting"}
	}
	return c.survey.RestoreOffsets(ctx, p, group, at)
}
