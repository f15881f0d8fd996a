package admin

import (
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
	"trine/internal/service/messages"
	"trine/internal/service/monitor"
)

// SearchRequest is the body of POST /messages/search.
type SearchRequest struct {
	monitor.Ref
	messages.Query
}

// searchMessages answers POST /messages/search. It changes nothing, but its cursor can be too long for a URL.
func (a *Admin) searchMessages(r *httpjson.Request, _ httpjson.None, request SearchRequest) (*messages.SearchResult, error) {
	c, v := a.viewer(r)
	o, err := c.find(r.Context(), v, request.Ref)
	if err != nil {
		return nil, err
	}
	if err := v.Check(auth.Read, o); err != nil {
		return nil, err
	}
	return c.survey.Messages.Search(r.Context(), c.survey.Target(o), &request.Query)
}
