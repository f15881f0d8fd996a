package admin

import (
	"trine/internal/service/httpjson"
)

// spec returns the Spec of a route with the default status and limits.
func spec(pattern string, access httpjson.Access, summary string) httpjson.Spec {
	return httpjson.Spec{Pattern: pattern, Access: access, Summary: summary}
}

// routeViews adds the routes that show each user the objects that it may access.
func (a *Admin) routeViews() {
	a.Route(
		httpjson.Read(spec("GET overview", httpjson.AnyTag, "Get a summary of the cluster"), a.overview),
		httpjson.Read(spec("GET objects", httpjson.AnyTag, "List queues and topics"), a.objects),
		httpjson.Read(spec("GET object", httpjson.AnyTag, "Describe a queue or topic"), a.object),
		httpjson.Read(spec("GET history", httpjson.AnyTag, "Get the history of rates, backlog and lag"), a.history),
		httpjson.Call(spec("POST messages/search", httpjson.AnyTag, "Search the committed messages of a queue or topic"), a.searchMessages),
		httpjson.Read(spec("GET groups", httpjson.AnyTag, "List consumer groups"), a.groups),
		httpjson.Read(spec("GET transactions", httpjson.AnyTag, "List open transactions, the oldest first"), a.transactions),
		httpjson.Read(spec("GET clients", httpjson.AnyTag, "List connections"), a.clients),
		httpjson.Read(spec("GET allowed", httpjson.AnyTag, "List the caller's own permissions for a resource"), a.allowed),
	)
}
