package admin

import (
	"net/http"

	"trine/internal/service/tier"
)

// Disk says how to learn how much room the node's disk has. It is called before Begin.
func (a *Admin) Disk(room func() (total, free int64)) { a.room = room }

// SetEventLoops sets the number of event loops that the node reports. Call it before Begin.
func (a *Admin) SetEventLoops(n int) { a.loops = n }

// SetTier sets the source of this node's status of tiered storage. Call it before Begin.
func (a *Admin) SetTier(status func() tier.Status) { a.tier = status }

// nodes answers GET /nodes. With ?all=1, it includes the nodes that were removed. With ?brief, it asks no other node.
func (a *Admin) nodes(c *side, r *http.Request) (any, error) {
	list := c.Cluster().Nodes
	if r.URL.Query().Get("all") != "" {
		list = c.Members().All
	}
	if r.URL.Query().Has("brief") {
		return c.health.DescribeNodesLocally(list()), nil
	}
	return c.health.DescribeNodes(r.Context(), list), nil
}

// nodePart describes this node to another node.
func (a *Admin) nodePart(c *side, r *http.Request) (any, error) {
	return c.health.LocalPart(r.Context(), r.URL.Query()), nil
}
