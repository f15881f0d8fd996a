package management

import (
	"maps"
	"slices"
	"time"

	"trine/internal/protocol/rabbitmq/federation"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/transfer"
)

// transferAPI has the handlers for shovels and federation links.
type transferAPI struct{ *Server }

func (s transferAPI) federationRoutes() []route {
	return []route{
		{"GET", "federation-links", observers, false, s.federationLinks},
		{"GET", "federation-links/*", observers, true, s.federationLinks},
		{"GET", "federation-links/state/down", observers, false, s.allLinksDown},
		{"GET", "federation-links/*/state/down", observers, true, s.linksDown},
		{"DELETE", "federation-links/vhost/*/*/*/restart", observers, false, change(s.Server, s.restartLink)},
	}
}

func (s transferAPI) listLinks(c *call, vhost string, onlyDown bool) []object {
	links := s.transfers(c, federation.Kind, vhost)
	links = slices.DeleteFunc(links, func(t transfer.Status) bool { return onlyDown && t.State == transfer.Running })
	all := []object{}
	for _, t := range links {
		o := object{"id": t.Name, "vhost": t.VHost, "node": topology.NodeName(t.Node), "status": federation.StatusName(t.State),
			"timestamp": t.Since.UTC().Format(time.DateTime), "forwarded": t.Forwarded, "pending": t.Pending}
		maps.Copy(o, t.Info)
		if t.Reason != "" {
			o["error"] = t.Reason
		}
		if name, _ := o["local_connection"].(string); name != "" {
			o["local_channel"] = object{"name": name + " (1)", "number": 1, "node": o["node"], "vhost": t.VHost,
				"messages_unconfirmed": t.Pending, "connection_details": object{"name": name}}
		}
		all = append(all, o)
	}
	sortBy(all, "vhost", "type", "exchange", "queue", "upstream")
	return all
}

func (s transferAPI) federationLinks(c *call) (any, error) {
	return s.listLinks(c, c.arg(1), false), nil
}

func (s transferAPI) allLinksDown(c *call) (any, error) { return s.listLinks(c, "", true), nil }

func (s transferAPI) linksDown(c *call) (any, error) { return s.listLinks(c, c.arg(1), true), nil }

// restartLink ignores the node in the path, because the link may have moved since the caller listed it.
func (s transferAPI) restartLink(c *call, _ noQuery) (*operations.Op, error) {
	return s.restartTransfer(c, federation.Kind)
}
