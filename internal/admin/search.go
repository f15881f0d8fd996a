package admin

import (
	"net/http"

	"trine/internal/service/auth"
	"trine/internal/service/messages"
	"trine/internal/service/monitor"
)

// SearchRequest is the body of POST /messages/search.
type SearchRequest struct {
	Named
	messages.Query
}

// searchMessages answers POST /messages/search. It changes nothing, but its cursor can be too long for a URL.
func (a *Admin) searchMessages(c *side, v *monitor.Viewer, r *http.Request) (any, error) {
	var request SearchRequest
	if err := decode(r, &request); err != nil {
		return nil, err
	}
	o, err := c.named(r, v, request.query())
	if err != nil {
		return nil, err
	}
	if err := v.Check(auth.Read, o); err != nil {
		return nil, err
	}
	return c.survey.Messages.Search(r.Context(), c.survey.Target(o), &request.Query)
}
