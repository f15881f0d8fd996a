//go:build full

package metadata

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"trine/tests/migration/standby/site"
	"trine/tests/support/nodes"
)

// kind is a kind of object. Each of its steps is an HTTP request, or a command that begins with "trine".
type kind struct {
	create, remove string
	furnish        []string // attaches everything that a later object could inherit
	describe       []string
}

const (
	newUser      = `PUT users/NAME {"password_hash":"c2FsdL7ekDhtRQzqi3e4IviIcGXk5avxMsL53M/Mf71Mul41","tags":"administrator"}` // of "secret"
	newQueue     = `PUT queues/%2F/NAME {"durable":true}`
	publishToNew = `POST exchanges/%2F/amq.default/publish {"routing_key":"NAME","payload":"old","payload_encoding":"string","properties":{}}`
)

var kinds = map[string]kind{
	"vhost": {create: "PUT vhosts/NAME {}", remove: "DELETE vhosts/NAME",
		furnish: append(furnishing[1:], "PUT permissions/NAME/NAME "+nodes.AllPermissions, operations["grant topics"].request,
			operations["set policy"].request, operations["set parameter"].request, operations["limit connections"].request,
			`PUT exchanges/NAME/delayed {"type":"x-delayed-message","arguments":{"x-delayed-type":"direct"}}`,
			`POST definitions/NAME {"queues":[`+manyQueues()+`]}`),
		describe: []string{"GET definitions/NAME", "GET vhost-limits/NAME", "GET vhosts/NAME/permissions", "GET vhosts/NAME/topic-permissions",
			"GET trine/v1/streams?brief&prefix=amqp/d/NAME/"}},
	"user": {create: newUser, remove: "DELETE users/NAME",
		furnish: []string{operations["limit user"].request, "PUT vhosts/NAME {}", operations["grant"].request, operations["grant topics"].request,
			"trine acl allow NAME --topic orders --consumer",
			`as-user PUT parameters/shovel/NAME/move {"value":{"src-uri":"amqp:///NAME","src-queue":"a","dest-uri":"amqp:///NAME","dest-queue":"b","reconnect-delay":1}}`},
		describe: []string{"GET users/NAME", "GET users/NAME/permissions", "GET users/NAME/topic-permissions",
			"GET trine/v1/acls?user=NAME", "running-shovels"}},
	"queue": {create: newQueue, remove: "DELETE queues/%2F/NAME",
		furnish:  []string{"POST bindings/%2F/e/amq.direct/q/NAME {}", publishToNew},
		describe: []string{"GET queues/%2F/NAME/bindings", "GET queues/%2F/NAME?columns=messages"}},
	"exchange": {create: `PUT exchanges/%2F/NAME {"type":"direct"}`, remove: "DELETE exchanges/%2F/NAME",
		furnish:  []string{"POST bindings/%2F/e/amq.direct/e/NAME {}", "POST bindings/%2F/e/NAME/e/amq.fanout {}"},
		describe: []string{"GET exchanges/%2F/NAME/bindings/source", "GET exchanges/%2F/NAME/bindings/destination"}},
	"kafka-topic": {create: "trine topic create NAME", remove: "trine topic delete NAME --yes",
		furnish:  []string{"trine topic alter NAME --setting retention.ms=600000", "trine topic publish NAME old"},
		describe: []string{"trine topic describe NAME", "trine topic read NAME"}},
	"rocketmq-topic": {create: "trine topic create NAME --protocol rocketmq --queues 1", remove: "trine topic delete NAME --protocol rocketmq --yes",
		furnish:  []string{"trine topic alter NAME --protocol rocketmq --setting reserve.time=24", "trine topic publish NAME old"},
		describe: []string{"trine topic describe NAME", "trine topic read NAME"}},
	"rocketmq-group": {create: "trine group create NAME --protocol rocketmq", remove: "trine group delete NAME --yes",
		furnish:  []string{"trine group alter NAME --max-retries 3"},
		describe: []string{"trine group describe NAME --all-settings"}},
}

// manyQueues returns more queues than one transaction deletes.
func manyQueues() string {
	var queues []string
	for i := range 4000 {
		queues = append(queues, fmt.Sprintf(`{"name":"q%d"}`, i))
	}
	return strings.Join(queues, ",")
}

// run runs a step, and returns its output with single spaces.
func (s scope) run(step string) (string, error) {
	switch verb, rest, _ := strings.Cut(step, " "); verb {
	case "trine":
		out, err := s.Try("", strings.Fields(s.expand(rest))...)
		return strings.Join(strings.Fields(strings.ReplaceAll(out, s.name, "NAME")), " "), err
	case "as-user":
		return "", s.callAs(s.name+":secret", 1, rest)
	case "GET":
		return s.describe(rest), nil
	case "running-shovels":
		return fmt.Sprint("running shovels: ", s.hasRunningShovel()), nil
	}
	return "", s.call(1, step)
}

// hasRunningShovel lets the user into its virtual host for long enough that a shovel can reconnect.
func (s scope) hasRunningShovel() bool {
	if s.call(1, operations["grant"].request) != nil { // the reference has no virtual host
		return false
	}
	defer s.call(1, "DELETE permissions/NAME/NAME")
	time.Sleep(3 * time.Second)
	return strings.Contains(s.describe("shovels/NAME?columns=state"), `state:"running"`)
}

func (s scope) state(k kind) string {
	var text strings.Builder
	for _, step := range k.describe {
		out, err := s.run(step)
		fmt.Fprintln(&text, out, err)
	}
	return text.String()
}

func TestRecreatedObjectEqualsANewOne(t *testing.T) {
	for _, killed := range []string{"never", "during the deletion", "after each step"} {
		t.Run(killed, func(t *testing.T) {
			t.Parallel()
			node := site.Start(t, site.Options{Nodes: 1})
			// forAll runs steps of all kinds concurrently, and returns once the node serves again.
			forAll := func(suffix string, interrupt bool, steps func(kind) []string) {
				var running sync.WaitGroup
				for name, k := range kinds {
					running.Go(func() {
						for _, step := range steps(k) {
							if _, err := (scope{node, name + suffix}).run(step); err != nil && !interrupt {
								t.Errorf("%s: %.200s: %v", name, step, err)
							}
						}
					})
				}
				if interrupt { // the queues of the virtual host are then being deleted
					nodes.Poller{Timeout: time.Minute, Interval: time.Millisecond}.Eventually(t, func() error {
						if (scope{node, "vhost" + suffix}).call(1, "GET vhost-limits/NAME") == nil {
							return fmt.Errorf("the virtual host still exists")
						}
						return nil
					})
					node.Kill()
				}
				if running.Wait(); killed == "after each step" {
					node.Kill()
				}
				if interrupt || killed == "after each step" {
					node.Restart(t)
				}
			}
			create := func(k kind) []string { return []string{k.create} }
			forAll("-old", false, func(k kind) []string { return slices.Concat(create(k), k.furnish) })
			forAll("-old", killed == "during the deletion", func(k kind) []string { return []string{k.remove} })
			if killed == "during the deletion" {
				awaitNoQueuesIn(t, scope{node, "vhost-old"})
				for name, k := range kinds {
					(scope{node, name + "-old"}).run(k.remove) // it fails if the first attempt has taken effect
				}
			}
			forAll("-old", false, create)
			forAll("-new", false, create)
			for name, k := range kinds {
				// A new topic's size is unknown for a moment.
				nodes.Poller{Timeout: 20 * time.Second, Interval: 200 * time.Millisecond}.Eventually(t, func() error {
					recreated, reference := scope{node, name + "-old"}.state(k), scope{node, name + "-new"}.state(k)
					if recreated != reference {
						return fmt.Errorf("recreated %s:\n%.2000s\nnew one:\n%s", name, recreated, reference)
					}
					return nil
				})
			}
		})
	}
}

func awaitNoQueuesIn(t *testing.T, vhost scope) {
	nodes.Poller{Timeout: 30 * time.Second, Interval: 100 * time.Millisecond}.Eventually(t, func() error {
		if left := strings.Count(vhost.describe("trine/v1/streams?prefix=amqp/q/NAME/"), `name:"amqp/q/NAME/`); left > 0 {
			return fmt.Errorf("the deleted virtual host still has %d queues", left)
		}
		return nil
	})
}
