package admin

import (
	"context"
	"net/http"

	"trine/internal/core"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
	"trine/internal/service/monitor"
)

// group gives one group with its members and partitions.
func (a *Admin) group(c *side, v *monitor.Viewer, r *http.Request) (any, error) {
	q := r.URL.Query()
	if !v.SeesGroup(q.Get("name")) {
		return nil, &core.Error{Op: "find group", Name: q.Get("name"), Kind: core.NotExist}
	}
	g, err := c.survey.Group(r.Context(), sharing.Protocol(q.Get("protocol")), q.Get("name"))
	if err != nil {
		return nil, err
	}
	return g.For(v), nil
}

// resetGroup has a group go on from elsewhere. That needs what a client needs to commit.
func (a *Admin) resetGroup(c *side, v *monitor.Viewer, r *http.Request) (any, error) {
	var ask monitor.Reset
	if err := c.decodeChange(r, &ask); err != nil {
		return nil, err
	}
	needs := []auth.Need{{Resource: auth.Resource{Type: auth.Group, Name: ask.Name}, Op: auth.Read}}
	if ask.Topic != "" {
		needs = append(needs, auth.Need{Resource: auth.Resource{Type: auth.Queue, Name: ask.Topic}, Op: auth.Read})
	} else if g, err := c.survey.Group(r.Context(), ask.Protocol, ask.Name); err == nil {
		for _, t := range g.Topics {
			needs = append(needs, auth.Need{Resource: auth.Resource{Type: auth.Queue, Name: t}, Op: auth.Read})
		}
	}
	if err := c.allows(r, v, needs...); err != nil {
		return nil, err
	}
	return c.survey.Reset(r.Context(), &ask)
}

func (a *Admin) deleteGroup(c *side, v *monitor.Viewer, r *http.Request) (any, error) {
	if err := httpjson.BeginChange(r, c.Cluster()); err != nil {
		return nil, err
	}
	q := r.URL.Query()
	name, p := q.Get("name"), sharing.Protocol(q.Get("protocol"))
	if err := c.allows(r, v, auth.Need{Resource: auth.Resource{Type: auth.Group, Name: name}, Op: auth.Delete}); err != nil {
		return nil, err
	}
	if _, err := c.survey.Group(r.Context(), p, name); err != nil {
		return nil, err
	}
	return done{}, c.survey.Delete(r.Context(), p, name)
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
