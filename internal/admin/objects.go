package admin

import (
	"net/http"

	"trine/internal/front"
	"trine/internal/service/monitor"
)

// Tell takes what a protocol's front end tells of its own. All do so before Begin.
func (a *Admin) Tell(s monitor.Source) { a.sources = append(a.sources, s) }

// Survey gives what operators are shown of all nodes, once this one serves.
func (a *Admin) Survey() (*monitor.Survey, error) {
	c, err := a.seam()
	if err != nil {
		return nil, err
	}
	return c.survey, nil
}

// part returns this node's share of a survey to another node.
func (a *Admin) part(c *side, r *http.Request) (any, error) {
	return c.survey.Here(r.Context(), r.URL.Query())
}

func (a *Admin) objects(c *side, v *monitor.Viewer, r *http.Request) (any, error) {
	front.Refresh(r.Context(), c.Cluster()) // else what it knew last
	all, err := c.survey.Objects(r.Context())
	if err != nil {
		return nil, err
	}
	return monitor.Find(all, v, r.URL.Query())
}
