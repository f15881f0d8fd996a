package admin

import (
	"net/http"

	"trine/internal/front/auth"
)

// Disk says how to learn how much room the node's disk has. It is called before Begin.
func (a *Admin) Disk(room func() (total, free int64)) { a.room = room }

// SetEventLoops sets the number of event loops that the node reports. Call it before Begin.
func (a *Admin) SetEventLoops(n int) { a.loops = n }

// nodes answers GET /nodes. With ?all=1, it includes the nodes that were removed.
func (a *Admin) nodes(c *side, r *http.Request) (any, error) {
	list := c.Cluster().Nodes
	if r.URL.Query().Get("all") != "" {
		list = c.Members().All
	}
	return c.health.DescribeNodes(r.Context(), list), nil
}

// nodePart answers other nodes alone.
func (a *Admin) nodePart(c *side, r *http.Request) (any, error) {
	if !c.nodes.Signed(r) {
		return nil, stranger{auth.ErrNoLogin}
	}
	return c.health.LocalPart(r.Context()), nil
}
