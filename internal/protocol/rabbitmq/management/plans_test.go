package management

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front/audit"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/service/operation"
)

// metadata returns everything that the cluster stores, with its revisions.
func (s *stage) metadata() string {
	s.core.Idle()
	var all []string
	for _, d := range s.core.Cluster().List("") {
		all = append(all, fmt.Sprint(d.Key, " ", d.Revision))
	}
	for _, stream := range s.core.Streams().List("") {
		all = append(all, fmt.Sprint(stream.Name, " ", stream.ID))
	}
	slices.Sort(all)
	return strings.Join(all, "\n")
}

func (s *stage) fill(queue string, n int) {
	s.t.Helper()
	s.want(201, "PUT", "queues/%2F/"+queue, object{"durable": true})
	for range n {
		s.publishTo(queue, "m", object{})
	}
}

func field(c operation.Change, name string) string {
	i := slices.IndexFunc(c.Fields, func(f operation.Field) bool { return f.Name == name })
	if i < 0 {
		return ""
	}
	return c.Fields[i].To
}

func TestEveryChangingRouteRefusesUnknownParameters(t *testing.T) {
	s := newStageWithUsers(t)
	for _, r := range s.api.table {
		path := strings.ReplaceAll(r.path, "*", "%2F")
		switch {
		case strings.HasSuffix(path, "/publish") || strings.HasSuffix(path, "/get") || strings.HasPrefix(path, "aliveness"):
			s.want(400, r.method, path+"?dry_run=true", nil)
		case r.method != "GET":
			for _, query := range []string{"dryrun=true", "dry_run=", "dry_run=true&dry_run=true", "confirm="} {
				if code, v, _ := s.ask(r.method, path+"?"+query, nil); code != 400 || !strings.Contains(fmt.Sprint(v), "parameter") {
					t.Errorf("%s %s?%s: status %d, %v", r.method, path, query, code, v)
				}
			}
		}
	}
}

func TestDryRunChangesNothing(t *testing.T) {
	s := newStageWithUsers(t)
	s.fill("full", 3)
	all := object{"exchange": "x", "configure": ".*", "write": "a", "read": "a"}
	for _, r := range []struct {
		method, path string
		body         object
	}{
		{"PUT", "users/ann", object{"password": "p", "tags": ""}},
		{"PUT", "vhosts/shop", nil},
		{"PUT", "permissions/shop/ann", all},
		{"PUT", "topic-permissions/shop/ann", all},
		{"PUT", "user-limits/ann/max-channels", object{"value": 1}},
		{"PUT", "vhost-limits/shop/max-queues", object{"value": 9}},
		{"PUT", "policies/shop/p", object{"pattern": "", "definition": object{"max-length": 1}}},
		{"PUT", "global-parameters/g", object{"value": 1}},
		{"PUT", "parameters/federation-upstream/shop/u", object{"value": object{"uri": "amqp://"}}},
		{"PUT", "cluster-name", object{"name": "n"}},
		{"PUT", "queues/shop/q", nil},
		{"PUT", "exchanges/shop/x", nil},
		{"POST", "bindings/shop/e/x/q/q", object{"routing_key": "k"}},
		{"PUT", "stream/super-streams/shop/s", object{"partitions": 2}},
		{"POST", "definitions", object{"queues": []object{{"vhost": "shop", "name": "imported"}}}},
		{"POST", "vhosts/shop/deletion/protection", nil},
		{"DELETE", "vhosts/shop/deletion/protection", nil},
		{"DELETE", "bindings/shop/e/x/q/q/k", nil},
		{"DELETE", "exchanges/shop/x", nil},
		{"DELETE", "queues/shop/q", nil},
		{"DELETE", "queues/%2F/full/contents", nil},
		{"DELETE", "parameters/federation-upstream/shop/u", nil},
		{"DELETE", "global-parameters/g", nil},
		{"DELETE", "policies/shop/p", nil},
		{"DELETE", "vhost-limits/shop/max-queues", nil},
		{"DELETE", "topic-permissions/shop/ann", nil},
		{"DELETE", "permissions/shop/ann", nil},
		{"DELETE", "users/ann", nil},
		{"DELETE", "vhosts/shop", nil},
	} {
		before := s.metadata()
		plan := s.plan(r.method, r.path, r.body)
		if again := s.plan(r.method, r.path, r.body); len(plan.Changes) == 0 || !reflect.DeepEqual(plan, again) || s.metadata() != before {
			t.Errorf("%s %s: the dry run has changed something, or its plan is empty: %+v", r.method, r.path, plan)
		}
		if code, v, _ := s.ask(r.method, r.path+"?confirm="+plan.Confirmation, r.body); code != 201 && code != 204 {
			t.Errorf("%s %s: status %d, %v", r.method, r.path, code, v)
		}
	}
}

func TestPlansCountDeletedMessages(t *testing.T) {
	s := newStageWithUsers(t)
	s.fill("orders", 5)
	s.fill("mails", 2)
	policy := func(definition object) object { return object{"pattern": "^orders$", "definition": definition} }
	for _, r := range []struct {
		method, path string
		body         object
		want         int64
	}{
		{"DELETE", "queues/%2F/orders", nil, 5},
		{"DELETE", "queues/%2F/mails/contents", nil, 2},
		{"DELETE", "vhosts/%2F", nil, 7},
		{"PUT", "policies/%2F/p", policy(object{"max-length": 1}), 4},
		{"PUT", "operator-policies/%2F/p", policy(object{"max-length": 0}), 5},
		{"PUT", "policies/%2F/p", policy(object{"expires": 1000}), 5},
		{"PUT", "policies/%2F/p", policy(object{"max-length": 1, "overflow": "reject-publish"}), 0},
	} {
		if got := s.plan(r.method, r.path, r.body).Messages; got != r.want {
			t.Errorf("%s %s %v deletes %d messages, want %d", r.method, r.path, r.body, got, r.want)
		}
	}
	confirmation := s.plan("DELETE", "queues/%2F/mails", nil).Confirmation
	for range 20 {
		s.publishTo("mails", "m", object{})
	}
	s.want(409, "DELETE", "queues/%2F/mails?confirm="+confirmation, nil)
	s.want(400, "DELETE", "queues/%2F/mails?if-empty=true&dry_run=true", nil)
	s.want(200, "GET", "queues/%2F/mails", nil)
}

func TestPolicyPlanFollowsMatchingAndPrecedence(t *testing.T) {
	s := newStageWithUsers(t, fronttest.Nodes(3))
	for _, name := range []string{"orders.a", "orders.b", "Orders.c"} {
		s.fill(name, 0)
	}
	s.want(201, "PUT", "exchanges/%2F/orders.x", nil)
	s.want(201, "PUT", "policies/%2F/stronger", object{"pattern": "b$", "priority": 9, "definition": object{"max-length": 9}})
	body := object{"pattern": `^orders\.`, "definition": object{"message-ttl": 1}}
	c := s.plan("PUT", "policies/%2F/p", body).Changes[0]
	if field(c, "applies to queues") != "orders.a" || field(c, "applies to exchanges") != "orders.x" {
		t.Errorf("got the fields %v", c.Fields)
	}
	body["apply-to"] = "exchanges"
	if c = s.plan("PUT", "policies/%2F/p", body).Changes[0]; field(c, "applies to queues") != "none" {
		t.Errorf("a policy for exchanges has the fields %v", c.Fields)
	}
	for kind, want := range map[string]int{"quorum": 1, "classic": 0} {
		c := s.plan("PUT", "queues/%2F/new", object{"durable": true, "arguments": object{"x-queue-type": kind}}).Changes[0]
		if c.Survives == nil || *c.Survives != want {
			t.Errorf("a %s queue survives %v failures, want %d", kind, c.Survives, want)
		}
	}
}

func TestPlansNameWidenedAccess(t *testing.T) {
	s := newStageWithUsers(t)
	s.want(201, "PUT", "users/ann", object{"password": "ann", "tags": "management"})
	s.want(201, "PUT", "permissions/%2F/ann", object{"configure": "^a", "write": ".*", "read": "^a"})
	s.want(201, "PUT", "topic-permissions/%2F/ann", object{"exchange": "x", "write": "^a", "read": "^a"})
	for _, r := range []struct {
		method, path string
		body         object
		want         int
	}{
		{"PUT", "users/ann?mode=alter", object{"tags": "administrator"}, 1},
		{"PUT", "users/ann?mode=alter", object{"tags": ""}, 0},
		{"PUT", "permissions/%2F/ann", object{"configure": "", "write": "^a", "read": ".*"}, 1},
		{"PUT", "topic-permissions/%2F/ann", object{"exchange": "y", "write": "^a", "read": "^a"}, 0},
		{"DELETE", "topic-permissions/%2F/ann", nil, 1},
	} {
		if got := s.plan(r.method, r.path, r.body).Changes[0].Widens; len(got) != r.want {
			t.Errorf("%s %s %v widens %q, want %d entries", r.method, r.path, r.body, got, r.want)
		}
	}
}

func TestCreateDoesNotReplaceAndAlterKeepsOmittedFields(t *testing.T) {
	s := newStageWithUsers(t)
	for _, c := range []struct {
		path          string
		create, alter object
		kept          string
	}{
		{"users/ann", object{"password": "ann", "tags": "management"}, object{"tags": "monitoring"}, "password_hash"},
		{"vhosts/shop", object{"description": "d"}, object{"default_queue_type": "quorum"}, "description"},
		{"permissions/shop/ann", object{"configure": "a", "write": "b", "read": "c"}, object{"read": "d"}, "write"},
		{"policies/shop/p", object{"pattern": "^a", "definition": object{"max-length": 1}}, object{"priority": 1}, "definition"},
		{"queues/shop/q", object{"durable": true}, object{}, "durable"},
		{"exchanges/shop/x", object{"type": "topic"}, object{}, "type"},
		{"global-parameters/g", object{"value": 1}, object{"value": 2}, "name"},
	} {
		s.want(404, "PUT", c.path+"?mode=alter", c.alter)
		s.want(201, "PUT", c.path+"?mode=create", c.create)
		if code, v, _ := s.ask("PUT", c.path+"?mode=create", c.create); code != 409 || v.(object)["kind"] != core.Exist.String() {
			t.Errorf("second creation of %s: status %d, %v", c.path, code, v)
		}
		before := s.get(c.path).(object)[c.kept]
		s.want(204, "PUT", c.path+"?mode=alter", c.alter)
		if after := s.get(c.path).(object)[c.kept]; !reflect.DeepEqual(after, before) {
			t.Errorf("%s: %s has changed from %v to %v", c.path, c.kept, before, after)
		}
	}
}

func TestUserIsCreatedWithAllItsPermissionsOrNotAtAll(t *testing.T) {
	s := newStageWithUsers(t)
	user := func(vhost string) object {
		return object{"password": "p", "tags": "", "permissions": []object{{"vhost": vhost, "configure": "", "write": "", "read": ".*"}}}
	}
	if code, v, _ := s.ask("PUT", "users/ann?mode=create", user("typo")); code != 400 || v.(object)["message"] != `virtual host "typo" not found` {
		t.Errorf("status %d, %v", code, v)
	}
	s.want(201, "PUT", "users/ann?mode=create", user("/"))
	s.want(200, "GET", "permissions/%2F/ann", nil)
}

func TestRefusedImportChangesNothing(t *testing.T) {
	s := newStageWithUsers(t)
	s.want(201, "PUT", "users/app", object{"password": "app", "tags": "monitoring"})
	before := s.metadata()
	for _, refused := range []object{
		{"bindings": []object{{"vhost": "new", "source": "amq.direct", "destination": "missing", "destination_type": "queue"}}},
		{"queues": []object{{"vhost": "new", "name": "q", "arguments": object{"x-message-ttl": 1}}}}, // not for streams
		{"queues": []object{{"vhost": "new", "name": "a"}, {"vhost": "new", "name": "b"}}},
		{"permissions": []object{{"vhost": "new", "user": "typo", "configure": "", "write": "", "read": ""}}},
		{"users": []object{{"name": "guest", "password": "guest", "tags": "management"}}}, // the last administrator
	} {
		file := object{"users": []object{{"name": "app", "password": "new", "tags": "monitoring"}},
			"vhosts":     []object{{"name": "new", "default_queue_type": "stream"}},
			"parameters": []object{{"vhost": "new", "component": "vhost-limits", "name": "limits", "value": object{"max-queues": 1}}},
			"policies":   []object{{"vhost": "/", "name": "p", "pattern": "", "definition": object{"max-length": 1}}}}
		s.plan("POST", "definitions", file)
		maps.Copy(file, refused)
		if s.want(400, "POST", "definitions", file); s.metadata() != before {
			t.Fatalf("the import with %v has changed the cluster", refused)
		}
	}
}

func TestImportKeepsTheKeysOfAnUnchangedPassword(t *testing.T) {
	s := newStageWithUsers(t)
	s.want(201, "PUT", "users/app", object{"password": "app", "tags": ""})
	before := s.api.ops.Users().Keys("app")
	s.want(204, "POST", "definitions", object{"users": []object{{"name": "app", "password": "app", "tags": "monitoring"}}})
	if !reflect.DeepEqual(s.api.ops.Users().Keys("app"), before) {
		t.Error("the import has replaced the keys")
	}
	s.wantAs("app", 200, "GET", "nodes", nil)
}

func TestShovelFromAQueueToItselfIsRefused(t *testing.T) {
	s := newStage(t)
	for i, c := range []struct {
		status int
		dest   object
	}{
		{400, object{"dest-queue": "q"}},
		{400, object{"dest-exchange": "", "dest-exchange-key": "q", "dest-uri": "amqp:///%2F"}},
		{201, object{"dest-queue": "q", "src-delete-after": "queue-length"}},
		{201, object{"dest-queue": "q", "dest-uri": "amqp://127.0.0.2"}},
	} {
		value := object{"src-uri": "amqp://", "src-queue": "q", "dest-uri": "amqp://"}
		maps.Copy(value, c.dest)
		s.want(c.status, "PUT", fmt.Sprint("parameters/shovel/%2F/s", i), object{"value": value})
	}
}

func TestQueuesThatAreDeletedWithTheirVHostAreAudited(t *testing.T) {
	s := newStageWithUsers(t)
	s.fill("orders", 0)
	effects := new(audit.Effects)
	ctx := audit.WithEffects(t.Context(), effects)
	op, err := operations.DeleteVHost(ctx, s.api.session(operator("guest")), "/")
	s.must(err)
	s.must(op.Apply(ctx))
	records := effects.Resolve(audit.Change("vhost.delete", "/"))
	if !slices.ContainsFunc(records, func(r audit.Record) bool { return r.Operation == "queue.delete" && r.Object.Name == "orders" }) {
		t.Errorf("no record names the queue: %+v", records)
	}
}

func TestPlanOmitsConnectionsThatTheCallerMayNotClose(t *testing.T) {
	s := newStageWithUsers(t)
	s.want(201, "PUT", "users/ann", object{"password": "ann", "tags": "management"})
	for user, want := range map[string]int{"ann": 1, "bob": 0} {
		status, plan, _ := s.askAs("ann", "DELETE", "connections/username/"+user+"?dry_run=true", nil)
		if changes, _ := plan.(object)["changes"].([]any); status != 200 || len(changes) != want {
			t.Errorf("connections of %s: got %d %v, want %d changes", user, status, plan, want)
		}
	}
}
