package admin

import (
	"net/http"

	"trine/internal/front"
	"trine/internal/front/auth"
	"trine/internal/front/monitor"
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

// view serves who may see a part of what there is.
func (a *Admin) view(fn func(*side, *monitor.Viewer, *http.Request) (any, error)) http.HandlerFunc {
	return a.answer(func(c *side, r *http.Request) (any, error) {
		v, err := c.viewer(r)
		if err != nil {
			return nil, err
		}
		return fn(c, v, r)
	})
}

// viewer authenticates the caller, who must have one of the management tags.
func (s *side) viewer(r *http.Request) (*monitor.Viewer, error) {
	p, err := s.caller(r)
	if err != nil {
		return nil, err
	}
	return monitor.NewViewer(s.gate, p)
}

// part answers other nodes alone.
func (a *Admin) part(c *side, r *http.Request) (any, error) {
	if !c.nodes.Signed(r) {
		return nil, stranger{auth.ErrNoLogin}
	}
	return c.survey.Here(r.Context(), r.URL.Query())
}

func (a *Admin) objects(c *side, v *monitor.Viewer, r *http.Request) (any, error) {
	front.Agreed(r.Context(), c.Cluster()) // else what it knew last
	all, err := c.survey.Objects(r.Context())
	if err != nil {
		return nil, err
	}
	return monitor.Find(all, v, r.URL.Query())
}
