package management

import (
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/schema"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/auth"
)

func TestNewUserOrVirtualHostInheritsNothing(t *testing.T) {
	s := newStageWithUsers(t)
	for _, kind := range []string{"users", "vhosts"} {
		for _, how := range []string{"put", "import"} {
			name := kind + "-" + how
			body := object{"name": name, "password_hash": "", "tags": ""}
			s.want(201, "PUT", "users/"+name, body)
			s.want(201, "PUT", "vhosts/"+name, body)
			s.want(201, "PUT", "exchanges/"+name+"/x", object{"type": "fanout"})
			exchange, _ := s.core.Cluster().Get(topology.ExchangeKey(name, "x"))
			s.want(204, "DELETE", kind+"/"+name, nil)

			// Earlier releases leave these after a concurrent grant and an interrupted deletion.
			grant, err := auth.Permit(name, name, auth.Permission{Read: ".*"})
			s.must(err)
			s.must(front.AwaitUpdate(t.Context(), s.core.Cluster(), front.Applying(grant, core.Change{Key: exchange.Key, Value: exchange.Value})))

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

func TestMigratedUserHasOnlyThePermissionsFromTheSource(t *testing.T) {
	s := newStageWithUsers(t)
	s.want(201, "PUT", "vhosts/migrated", nil)
	for _, vhost := range []string{"/", "migrated"} {
		grant, err := auth.Permit("ann", vhost, auth.Permission{Configure: ".*", Write: ".*", Read: ".*"})
		s.must(err)
		topic, err := auth.PermitTopic(auth.Topic{User: "ann", Tenant: vhost, Exchange: "x", Write: ".*", Read: ".*"})
		s.must(err)
		s.must(front.AwaitUpdate(t.Context(), s.core.Cluster(), front.Applying(grant, topic)))
	}

	limited := []object{{"user": "ann", "exchange": "x", "configure": "a", "write": "a", "read": "a"}}
	merged, err := schema.Merge(t.Context(), s.api.ops, "migrated",
		map[string][]object{"users": {{"name": "ann"}}, "permissions": limited, "topic_permissions": limited}, nil)
	if err != nil || len(merged.Warnings) > 0 {
		t.Errorf("got error %v and warnings %q, want none", err, merged.Warnings)
	}
	s.want(404, "GET", "permissions/%2F/ann", nil)
	if got := s.get("permissions/migrated/ann").(object); got["read"] != "a" {
		t.Errorf("got permission %v, want the source's", got)
	}
	if got := s.api.ops.Users().Topic("ann", "migrated", "x"); got == nil || got.Read != "a" {
		t.Errorf("got topic permission %v, want the source's", got)
	}
}
