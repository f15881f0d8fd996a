package admin

import (
	"encoding/json"
	"net/http"
	"net/url"

	"trine/internal/admin/drills"
	"trine/internal/core"
	"trine/internal/front/interop/sharing"
	"trine/internal/service/auth"
	"trine/internal/service/monitor"
)

// drillsPath is where drills are started, and drillHerePath where nodes ask each other for the one that runs there.
const (
	drillsPath    = "/api/trine/v1/drills"
	drillHerePath = drillsPath + "/here"
)

func (a *Admin) routeDrills() {
	a.mux.HandleFunc("GET "+drillsPath, a.view(a.drills))
	a.mux.HandleFunc("POST "+drillsPath, a.view(a.startDrill))
	a.mux.HandleFunc("DELETE "+drillsPath+"/{id}", a.view(a.endDrill))
	a.mux.HandleFunc("GET "+drillHerePath, a.servePeers(a.drillHere))
	a.mux.HandleFunc("DELETE "+drillHerePath, a.servePeers(a.endDrillHere))
}

// Drills are those that run, and then those that have ended, the last first.
type Drills struct {
	Items []drills.Drill `json:"items"`
}

// DrillAsk asks for a drill.
type DrillAsk struct {
	Protocol sharing.Protocol `json:"protocol"`
	VHost    string           `json:"vhost"`
	Name     string           `json:"name"`
	Fault    string           `json:"fault"`
}

func (a *Admin) drills(c *side, v *monitor.Viewer, r *http.Request) (any, error) {
	all := Drills{Items: []drills.Drill{}}
	add := func(one *drills.Drill) {
		if v.Sees(one.Protocol, one.VHost, one.Name) {
			all.Items = append(all.Items, *one)
		}
	}
	if one := c.drills.Here(); one != nil {
		add(one)
	} else if one := c.drills.Elsewhere(); one != nil {
		if b, err := c.askDrill(r, one.Node, http.MethodGet, ""); err == nil {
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

// administer refuses who may not have drills.
func administer(r *http.Request, v *monitor.Viewer) error {
	if v.Administers() {
		return nil
	}
	err := v.MissingTag(auth.AdministratorTag)
	auth.RecordDenial(r, err)
	return err
}

func (a *Admin) startDrill(c *side, v *monitor.Viewer, r *http.Request) (any, error) {
	var ask DrillAsk
	if err := administer(r, v); err != nil {
		return nil, err
	}
	if err := decode(r, &ask); err != nil {
		return nil, err
	}
	o, err := c.named(r, v, url.Values{"protocol": {string(ask.Protocol)}, "vhost": {ask.VHost}, "name": {ask.Name}})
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
	return c.drills.Start(r.Context(), &drills.Wanted{Protocol: o.Protocol, VHost: o.VHost, Name: o.Name, Fault: ask.Fault,
		Promise: o.Promise.Text, By: v.User, Like: parts[0]})
}

// endDrill stops a drill that runs, and forgets it as one that has ended.
func (a *Admin) endDrill(c *side, v *monitor.Viewer, r *http.Request) (any, error) {
	if err := administer(r, v); err != nil {
		return nil, err
	}
	id := r.PathValue("id")
	if c.drills.Stop(r.Context(), id) {
		return done{}, nil
	}
	if one := c.drills.Elsewhere(); one != nil && one.ID == id {
		if _, err := c.askDrill(r, one.Node, http.MethodDelete, id); err != nil {
			return nil, &core.Error{Op: "stop drill", Name: id, Kind: core.Unavailable, Err: err}
		}
		return done{}, nil
	}
	return done{}, c.drills.Forget(r.Context(), id)
}

// askDrill asks the node that carries a drill out.
func (s *side) askDrill(r *http.Request, node core.NodeID, method, id string) ([]byte, error) {
	for _, n := range s.Cluster().Nodes() {
		if n.Node == node && n.Reachable() {
			return s.nodes.Ask(r.Context(), n, method, drillHerePath+"?id="+url.QueryEscape(id))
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
