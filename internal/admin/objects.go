package admin

import (
	"net/http"
	"slices"

	"trine/internal/front"
	"trine/internal/service/httpjson"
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

func (a *Admin) objects(r *httpjson.Request, q monitor.ObjectFilter) (*monitor.Page[*monitor.Object], error) {
	c, v := a.viewer(r)
	front.Refresh(r.Context(), c.Cluster()) // else what it knew last
	all, err := c.survey.Objects(r.Context())
	if err != nil {
		return nil, err
	}
	if q.Shared {
		shared, err := c.survey.SharedObjects(r.Context())
		if err != nil {
			return nil, err
		}
		all = slices.Concat(all, shared)
	}
	return monitor.Find(all, v, q)
}

func (a *Admin) groups(r *httpjson.Request, q monitor.GroupFilter) (*monitor.Page[*monitor.Group], error) {
	c, v := a.viewer(r)
	all, err := c.survey.Groups(r.Context())
	if err != nil {
		return nil, err
	}
	found, err := monitor.FindGroups(all.Items, v, q)
	if err == nil && len(found.Items) == 0 { // a new group may be missing from the cached list
		if all, err = c.survey.GroupsNow(r.Context()); err == nil {
			found, err = monitor.FindGroups(all.Items, v, q)
		}
	}
	if err != nil {
		return nil, err
	}
	found.Missing = all.Silent
	return found, nil
}

func (a *Admin) transactions(r *httpjson.Request, q monitor.TransactionFilter) (*monitor.TransactionPage, error) {
	c, v := a.viewer(r)
	return c.survey.Transactions(r.Context(), v, q)
}
