package management

import (
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/auth"
)

func TestNewUserOrVirtualHostInheritsNothing(t *testing.T) {
	s := newStageWithUsers(t)
	c := internalCall(t.Context())
	for _, kind := range []string{"users", "vhosts"} {
		for _, how := range []string{"put", "import"} {
			name := kind + "-" + how
			body := object{"name": name, "password_hash": "", "tags": ""}
			s.want(201, "PUT", "users/"+name, body)
			s.want(201, "PUT", "vhosts/"+name, body)
			s.want(201, "PUT", "exchanges/"+name+"/x", object{"type": "fanout"})
			exchange, _ := s.core.Cluster().Get(topology.ExchangeKey(name, "x"))
			s.want(204, "DELETE", kind+"/"+name, nil)

			// These remain after a concurrent grant and an interrupted deletion.
			grant, err := auth.Permit(name, name, auth.Permission{Read: ".*"})
			s.must(err)
			s.must(c.update(s.api.put(c, grant, core.Change{Key: exchange.Key, Value: exchange.Value})))

			if how == "put" {
				s.want(201, "PUT", kind+"/"+name, body)
			} else {
				s.want(204, "POST", "definitions", object{kind: []object{body}})
			}
			s.want(404, "GET", "permissions/"+name+"/"+name, nil)
			if kind == "vhosts" {
				s.want(404, "GET", "exchanges/"+name+"/x", nil)
			}
		}
	}
}
