package admin

import (
	"net/http"
	"slices"

	"trine/internal/core"
	"trine/internal/service/auth"
	"trine/internal/service/monitor"
)

// Allowed lists the operations that the caller may perform. The console uses it to hide actions that would be refused.
type Allowed struct {
	Operations []auth.Op `json:"operations"`       // on the named resource; without a name, on any resource of its type
	Cluster    []auth.Op `json:"cluster"`          // on the cluster
	VHosts     []string  `json:"vhosts,omitempty"` // without a name: where the caller may create a resource of the type
}

// reportedOps are the operations that Allowed can list.
var reportedOps = []auth.Op{auth.Create, auth.Alter, auth.Delete, auth.Describe, auth.Read, auth.Write,
	auth.DescribeConfigs, auth.AlterConfigs}

// allowed evaluates only the caller's access rules, so it does not reveal whether a resource exists.
func (a *Admin) allowed(c *side, v *monitor.Viewer, r *http.Request) (any, error) {
	q := r.URL.Query()
	resource := auth.Resource{Type: auth.Type(q.Get("type")), Tenant: q.Get("vhost"), Name: q.Get("name")}
	if !slices.Contains([]auth.Type{auth.Queue, auth.Exchange, auth.Group, auth.Transaction}, resource.Type) {
		return nil, core.Fail("list allowed operations", core.Invalid,
			"invalid type %q (use queue, exchange, group or transaction; a topic is a queue without a vhost)", resource.Type)
	}
	rules := c.gate.Snapshot()
	may := func(op auth.Op, on auth.Resource) bool {
		if on.Name == "" && on.Type != auth.Cluster {
			return rules.Somewhere(v.Principal, op, on.Type, on.Tenant)
		}
		return rules.Decide(v.Principal, auth.Need{Resource: on, Op: op}).Allowed
	}
	operations := func(on auth.Resource) []auth.Op {
		return slices.DeleteFunc(slices.Clone(reportedOps), func(op auth.Op) bool { return !may(op, on) })
	}
	result := Allowed{Operations: operations(resource), Cluster: operations(auth.Resource{Type: auth.Cluster})}
	if resource.Name == "" && a.queues != nil {
		for _, vhost := range a.queues.VHosts() {
			if may(auth.Create, auth.Resource{Type: resource.Type, Tenant: vhost}) {
				result.VHosts = append(result.VHosts, vhost)
			}
		}
	}
	return result, nil
}
