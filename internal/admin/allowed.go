package admin

import (
	"slices"

	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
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

type allowedQuery struct {
	Type  auth.Type `query:"type" required:"true" enum:"queue,exchange,group,transaction" doc:"a topic is a queue without a virtual host"`
	VHost string    `query:"vhost"`
	Name  string    `query:"name" doc:"without it, the response covers any resource of the type"`
}

// allowed evaluates only the caller's access rules, so it does not reveal whether a resource exists.
func (a *Admin) allowed(r *httpjson.Request, q allowedQuery) (Allowed, error) {
	c, v := a.viewer(r)
	resource := auth.Resource{Type: q.Type, Tenant: q.VHost, Name: q.Name}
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
