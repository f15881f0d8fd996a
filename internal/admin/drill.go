package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"

	"trine/internal/admin/drills"
	"trine/internal/core"
	"trine/internal/service/httpjson"
	"trine/internal/service/monitor"
	"trine/internal/service/operation"
)

// drillHerePath is where nodes ask each other for the drill that runs there.
const drillHerePath = "/api/trine/v1/drills/here"

func (a *Admin) routeDrills() {
	a.Route(
		httpjson.Read(spec("GET drills", httpjson.AnyTag, "List the latest drill of each queue and topic"), a.drills),
		httpjson.Change(spec("POST drills", httpjson.Administrator, "Start a failure drill"), a.planDrill),
		httpjson.Change(spec("DELETE drills/{id}", httpjson.Administrator, "Stop a drill, or delete a finished one"), a.planDrillEnd),
	)
	a.mux.HandleFunc("GET "+drillHerePath, a.servePeers(a.drillHere))
	a.mux.HandleFunc("DELETE "+drillHerePath, a.servePeers(a.endDrillHere))
}

// Drills are those that run, and then those that have ended, the last first.
type Drills struct {
	Items []drills.Drill `json:"items"`
}

// DrillAsk asks for a drill.
type DrillAsk struct {
	monitor.Ref
	Fault string `json:"fault" required:"true" doc:"handover transfers the leadership; death waits up to 5 minutes for you to stop the leader's node"`
}

func (a *Admin) drills(r *httpjson.Request, _ httpjson.None) (Drills, error) {
	c, v := a.viewer(r)
	all := Drills{Items: []drills.Drill{}}
	add := func(one *drills.Drill) {
		if v.Sees(one.Protocol, one.VHost, one.Name) {
			all.Items = append(all.Items, *one)
		}
	}
	if one := c.drills.Here(); one != nil {
		add(one)
	} else if one := c.drills.Elsewhere(); one != nil {
		if b, err := c.askDrill(r.Context(), one.Node, http.MethodGet, ""); err == nil {
			var now drills.Drill
			if json.Unmarshal(b, &now) == nil && now.ID == one.ID {
				one = &now
			}
		}
		add(one)
	}
	ended := c.drills.Ended()
	for i := range ended {
		add(&ended[i])
	}
	return all, nil
}

func (a *Admin) planDrill(r *httpjson.Request, _ httpjson.None, ask DrillAsk) (*operation.Op[*drills.Drill], error) {
	c, v := a.viewer(r)
	o, err := c.find(r.Context(), v, ask.Ref)
	if err != nil {
		return nil, err
	}
	if err := o.CheckOwned("start drill"); err != nil {
		return nil, err
	}
	parts := c.survey.Parts(o)
	if len(parts) == 0 {
		return nil, &core.Error{Op: "start drill", Name: o.Name, Kind: core.NotExist}
	}
	wanted := &drills.Wanted{Protocol: o.Protocol, VHost: o.VHost, Name: o.Name, Fault: ask.Fault, Promise: o.Promise.Text, By: v.User, Like: parts[0]}
	return operation.Single(func(ctx context.Context) (*drills.Drill, error) { return c.drills.Start(ctx, wanted) },
		operation.Change{Action: operation.Create, Kind: "drill", VHost: o.VHost, Name: o.Name}), c.drills.Check(wanted)
}

// planDrillEnd stops a drill that runs, or deletes one that has ended.
func (a *Admin) planDrillEnd(r *httpjson.Request, _, _ httpjson.None) (*operation.Op[httpjson.None], error) {
	c, id := a.side.Load(), r.PathValue("id")
	running := cmp.Or(c.drills.Here(), c.drills.Elsewhere())
	if (running == nil || running.ID != id) && !slices.ContainsFunc(c.drills.Ended(), func(d drills.Drill) bool { return d.ID == id }) {
		return nil, &core.Error{Op: "delete drill", Name: id, Kind: core.NotExist}
	}
	op := new(operation.Op[httpjson.None])
	op.Add(func(ctx context.Context) error {
		if c.drills.Stop(ctx, id) {
			return nil
		}
		if one := c.drills.Elsewhere(); one != nil && one.ID == id {
			if _, err := c.askDrill(ctx, one.Node, http.MethodDelete, id); err != nil {
				return &core.Error{Op: "stop drill", Name: id, Kind: core.Unavailable, Err: err}
			}
			return nil
		}
		return c.drills.Forget(ctx, id)
	}, operation.Change{Action: operation.Delete, Kind: "drill", Name: id})
	return op, nil
}

// askDrill asks the node that carries a drill out.
func (s *side) askDrill(ctx context.Context, node core.NodeID, method, id string) ([]byte, error) {
	for _, n := range s.Cluster().Nodes() {
		if n.Node == node && n.Reachable() {
			return s.nodes.Ask(ctx, n, method, drillHerePath+"?id="+url.QueryEscape(id))
		}
	}
	return nil, &core.Error{Op: "contact node", Kind: core.Unavailable}
}

func (a *Admin) drillHere(c *side, r *http.Request) (any, error) {
	if one := c.drills.Here(); one != nil {
		return one, nil
	}
	return nil, &core.Error{Op: "find drill", Kind: core.NotExist}
}

func (a *Admin) endDrillHere(c *side, r *http.Request) (any, error) {
	id := r.URL.Query().Get("id")
	if !c.drills.Stop(r.Context(), id) {
		return nil, &core.Error{Op: "stop drill", Name: id, Kind: core.NotExist}
	}
	return done{}, nil
}
