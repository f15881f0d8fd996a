package admin

import (
	"net/http"

	"trine/internal/admin/health"
	"trine/internal/service/httpjson"
	"trine/internal/service/tier"
)

// Disk says how to learn how much room the node's disk has. It is called before Begin.
func (a *Admin) Disk(room func() (total, free int64)) { a.room = room }

// SetEventLoops sets the number of event loops that the node reports. Call it before Begin.
func (a *Admin) SetEventLoops(n int) { a.loops = n }

// SetTier sets the source of this node's status of tiered storage. Call it before Begin.
func (a *Admin) SetTier(status func() tier.Status) { a.tier = status }

// SetCertificates sets the source of the certificates that this node uses, which must not block. Call it before Begin.
func (a *Admin) SetCertificates(list func() []health.Certificate) { a.certificates = list }

type nodesQuery struct {
	All   bool `query:"all" doc:"include removed nodes"`
	Brief bool `query:"brief" empty:"ok" doc:"ask no other node, and omit disk space, event loops and lag"`
}

func (a *Admin) nodes(r *httpjson.Request, q nodesQuery) ([]health.Node, error) {
	c := a.side.Load()
	list := c.Cluster().Nodes
	if q.All {
		list = c.Members().All
	}
	if q.Brief {
		return c.health.DescribeNodesLocally(list()), nil
	}
	return c.health.DescribeNodes(r.Context(), list), nil
}

// nodePart describes this node to another node.
func (a *Admin) nodePart(c *side, r *http.Request) (any, error) {
	return c.health.LocalPart(r.Context(), r.URL.Query()), nil
}
