package management

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/protocol/rabbitmq/topology"
)

// probe is a queue whose behavior must change when a setting is added.
type probe struct {
	kind  string
	value any
	with  object // policy keys that the setting needs
}

// policy returns a definition with the probe's value for key, and the keys that it needs.
func (p probe) policy(key string) object {
	definition := object{}
	maps.Copy(definition, p.with)
	definition[key] = p.value
	return definition
}

// probes has an entry for each policy key, and for each queue argument without its "x-".
var probes = map[string]probe{
	"message-ttl": {"classic", 5000, nil}, "expires": {"classic", 500_000, nil}, "max-length": {"classic", 5, nil},
	"max-length-bytes": {"stream", 5000, nil}, "overflow": {"classic", "reject-publish", nil}, "max-priority": {"classic", 5, nil},
	"single-active-consumer": {"classic", true, nil}, "consumer-timeout": {"classic", 5000, nil},
	"consumer-disconnected-timeout": {"quorum", 5000, nil},
	"delayed-retry-type":            {"quorum", "all", object{"delayed-retry-min": 100}},
	"delayed-retry-min":             {"quorum", 50, object{"delayed-retry-type": "all", "delayed-retry-min": 100}},
	"delayed-retry-max":             {"quorum", 500, object{"delayed-retry-type": "all", "delayed-retry-min": 100}},
	"dead-letter-exchange":          {"classic", "dlx", nil},
	"dead-letter-routing-key":       {"classic", "key", object{"dead-letter-exchange": "dlx"}},
	"dead-letter-strategy":          {"quorum", "at-least-once", object{"dead-letter-exchange": "dlx", "overflow": "reject-publish"}},
	"delivery-limit":                {"quorum", 5, nil}, "quorum-initial-group-size": {"quorum", 1, nil},
	"target-group-size": {"quorum", 5, nil}, "quorum-target-group-size": {"quorum", 5, nil},
	"trine-copies": {"quorum", 5, nil}, "trine-kind": {"classic", "quorum", nil},
	"trine-min-zones": {"classic", 2, object{"ha-mode": "all"}},
	"max-age":         {"stream", "7D", nil}, "stream-max-segment-size-bytes": {"stream", 5000, nil}, "initial-cluster-size": {"stream", 1, nil},
	"ha-mode": {"classic", "all", nil}, "ha-params": {"classic", []string{"rabbit@a", "rabbit@b"}, object{"ha-mode": "nodes"}},
	"ha-promote-on-failure": {"classic", "always", object{"ha-mode": "all"}},
	"queue-leader-locator":  {"classic", "random", nil}, "queue-master-locator": {"classic", "random", nil},
	"remote-storage": {"stream", true, nil}, "local-max-age": {"stream", "1h", object{"remote-storage": true}},
	"local-max-length-bytes": {"stream", 5000, object{"remote-storage": true}},
}

// testedWithClients are settings that act on routing, delivery or logins. The tests in amqp/clients cover them.
var testedWithClients = []string{"alternate-exchange", "x-priority", "x-consumer-timeout", "x-stream-offset", "x-stream-filter",
	"x-stream-match-unfiltered", "max-connections", "max-queues", "max-channels", "vhost-limits",
	"max-bytes", "max-publish-rate", // tests/operation/api
	"policy", "operator_policy",
	"shovel", "federation-upstream", "federation-upstream-set", "federation-upstream-pattern"} // tests/migration/shovels, tests/migration/federation

// behavior declares a queue under a policy and an operator policy, and describes how it is stored.
func behavior(t *testing.T, kind string, args, policy, operator object) string {
	t.Helper()
	s := inThreeZones(t)
	s.api.ops.HasBucket = true
	for path, definition := range map[string]object{"policies/%2F/p": policy, "operator-policies/%2F/p": operator} {
		if len(definition) > 0 {
			s.want(201, "PUT", path, object{"pattern": "", "definition": definition,
				"apply-to": cmp.Or(map[string]string{"stream": "streams"}[kind], "all")})
		}
	}
	all := object{"x-queue-type": kind}
	maps.Copy(all, args)
	s.want(201, "PUT", "queues/%2F/q", object{"durable": true, "arguments": all})
	q := s.api.f.View().Queue("/", "q")
	if q == nil {
		t.FailNow()
	}
	home := s.api.f.View().Locate("/", "q", topology.Label{Kind: kind, Arguments: q.Arguments, Node: 1},
		[]core.NodeID{1, 2}, func(int) int { return 1 })
	b, err := json.Marshal([]any{q.Stream.Queue, q.Stream.Policy, q.Stream.Keep, q.Rules(), home})
	s.must(err)
	return string(b)
}

func TestEverySettingHasAnEffectOrIsDocumented(t *testing.T) {
	manual, err := os.ReadFile("../../../../docs/rabbitmq/COMPATIBILITY.md")
	if err != nil {
		t.Fatal(err)
	}
	_, inert, _ := strings.Cut(string(manual), "## Settings without effect")
	inert, _, _ = strings.Cut(inert, "\n## ")
	check := func(name, key string, with func(p probe) (before, after string)) {
		p, probed := probes[key]
		switch listed := strings.Contains(inert, "`"+name+"`"); {
		case probed && with != nil:
			if before, after := with(p); before == after || listed {
				t.Errorf("%s: listed as without effect: %v; changes %s to %s", name, listed, before, after)
			}
		case listed == slices.Contains(testedWithClients, name):
			t.Errorf("%s is accepted: implement and probe it, or list it in docs/rabbitmq/COMPATIBILITY.md", name)
		}
	}
	keys, operatorKeys := operations.PolicyKeys()
	for _, key := range keys {
		check(key, key, func(p probe) (string, string) {
			return behavior(t, p.kind, nil, p.with, nil), behavior(t, p.kind, nil, p.policy(key), nil)
		})
		if slices.Contains(operatorKeys, key) {
			check(key, key, func(p probe) (string, string) {
				return behavior(t, p.kind, nil, p.with, nil), behavior(t, p.kind, nil, p.with, p.policy(key))
			})
		}
	}
	queueArgs, consumerArgs := declare.Arguments()
	for _, name := range append(queueArgs, "x-consumer-timeout", "x-quorum-target-group-size") {
		check(name, name[2:], func(p probe) (string, string) {
			args := object{}
			for key, v := range p.with {
				args["x-"+key] = v
			}
			before := behavior(t, p.kind, args, nil, nil)
			args[name] = p.value
			return before, behavior(t, p.kind, args, nil, nil)
		})
	}
	for _, name := range slices.Concat(consumerArgs, operations.Components, operations.VHostLimits, operations.UserLimits) {
		check(name, "", nil)
	}
}

func TestConflictingSettingsAreResolvedAsInRabbitMQ(t *testing.T) {
	safe := object{"x-dead-letter-exchange": "dlx", "x-overflow": "reject-publish", "x-dead-letter-strategy": "at-least-once"}
	for _, c := range []struct {
		args, policy, operator object
		want                   string
	}{
		{object{"x-delayed-retry-type": "failed", "x-delayed-retry-min": 5, "x-delayed-retry-max": 90},
			object{"delayed-retry-type": "returned", "delayed-retry-min": 10}, object{"delayed-retry-max": 70},
			`{"Failed":false,"Requeued":true,"MinMs":5,"MaxMs":70}`},
		{safe, object{"dead-letter-strategy": "at-most-once"}, nil, `"ForwardRetry":true`},
		{nil, object{"delivery-limit": -1}, object{"delivery-limit": 10}, `"DeliveryLimit":10,`},
		{nil, object{"delivery-limit": 10}, object{"delivery-limit": -1}, `"DeliveryLimit":10,`},
		{object{"x-delivery-limit": 5}, object{"delivery-limit": -1}, nil, `"DeliveryLimit":5,`},
		{object{"x-delivery-limit": 1 << 32}, nil, nil, fmt.Sprintf(`"DeliveryLimit":%d,`, 1<<31-1)},
	} {
		if got := behavior(t, "quorum", c.args, c.policy, c.operator); !strings.Contains(got, c.want) {
			t.Errorf("arguments %v, policy %v, operator policy %v: %s; want %s", c.args, c.policy, c.operator, got, c.want)
		}
	}
}

func TestProtectedVirtualHostCannotBeDeleted(t *testing.T) {
	s := newStageWithUsers(t)
	s.want(204, "POST", "definitions", object{"vhosts": []object{{"name": "shop", "metadata": object{operations.ProtectedKey: true}}}})
	s.want(204, "PUT", "vhosts/shop", object{"description": "orders"})
	s.want(412, "DELETE", "vhosts/shop", nil)
	s.want(204, "PUT", "vhosts/shop", object{operations.ProtectedKey: false})
	s.want(204, "DELETE", "vhosts/shop", nil)
}

func TestQueueIsCreatedOnTheRequestedNode(t *testing.T) {
	s := newStage(t, fronttest.Nodes(3))
	s.want(201, "PUT", "queues/%2F/q", object{"durable": true, "node": "trine@node3"})
	if got := s.get("queues/%2F/q?disable_stats=true").(object)["node"]; got != "trine@node3" {
		t.Errorf("the queue is on %v", got)
	}
}
