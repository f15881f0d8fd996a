//go:build full

package metadata

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"trine/tests/migration/standby/site"
	"trine/tests/support/nodes"
)

// operation is an HTTP request, or a call on a channel in the scope's virtual host.
type operation struct {
	subjects string // a letter for each kind of object that it concerns; only pairs with a common one are run
	request  string
	call     func(*amqp.Channel) error
}

// The subjects are h for the virtual host, u for the user, t for queues and exchanges, and r for replicas.
var operations = map[string]operation{
	"delete virtual host": {subjects: "hutr", request: "DELETE vhosts/NAME"},
	"protect":             {subjects: "h", request: "POST vhosts/NAME/deletion/protection"},
	"set tracing":         {subjects: "h", request: `PUT vhosts/NAME {"tracing":true}`},
	"set policy":          {subjects: "h", request: `PUT policies/NAME/new {"pattern":"^none$","definition":{"max-length":1}}`},
	"set parameter":       {subjects: "h", request: `PUT parameters/federation-upstream-set/NAME/set {"value":[]}`},
	"limit queues":        {subjects: "h", request: `PUT vhost-limits/NAME/max-queues {"value":100}`},
	"limit connections":   {subjects: "h", request: `PUT vhost-limits/NAME/max-connections {"value":100}`},

	"delete user":  {subjects: "u", request: "DELETE users/NAME"},
	"set tags":     {subjects: "u", request: `PUT users/NAME?only=tags {"tags":"monitoring"}`},
	"limit user":   {subjects: "u", request: `PUT user-limits/NAME/max-channels {"value":5}`},
	"grant":        {subjects: "u", request: "PUT permissions/NAME/NAME " + nodes.AllPermissions},
	"grant topics": {subjects: "u", request: `PUT topic-permissions/NAME/NAME {"exchange":"amq.topic","write":"a","read":"a"}`},

	"add replica on node 2": {subjects: "r", request: `POST queues/quorum/NAME/quorum/replicas/add {"node":"trine@node2"}`},
	"add replica on node 3": {subjects: "r", request: `POST queues/quorum/NAME/quorum/replicas/add {"node":"trine@node3"}`},

	"bind to auto-delete": {subjects: "t", call: func(c *amqp.Channel) error { return c.QueueBind("second", "", "auto", false, nil) }},
	"bind to plain":       {subjects: "t", call: func(c *amqp.Channel) error { return c.QueueBind("second", "", "plain", false, nil) }},
	"unbind":              {subjects: "t", call: func(c *amqp.Channel) error { return c.QueueUnbind("first", "", "auto", nil) }},
	"delete if unused":    {subjects: "t", call: func(c *amqp.Channel) error { return c.ExchangeDelete("plain", true, false) }},
	"delete bound queue":  {subjects: "t", call: deleteQueue("first")},
	"delete other queue":  {subjects: "t", call: deleteQueue("second")},
	"declare exchange": {subjects: "t", call: func(c *amqp.Channel) error {
		return c.ExchangeDeclare("new", "direct", true, false, false, false, nil)
	}},
	"declare queue": {subjects: "t", call: func(c *amqp.Channel) error {
		_, err := c.QueueDeclare("new", true, false, false, false, nil)
		return err
	}},
}

func deleteQueue(name string) func(*amqp.Channel) error {
	return func(c *amqp.Channel) error {
		_, err := c.QueueDelete(name, false, false, false)
		return err
	}
}

var furnishing = []string{"PUT vhosts/NAME {}", `PUT users/NAME {"password_hash":"","tags":""}`, `POST definitions/NAME {
	"queues": [{"name":"first"}, {"name":"second"},
		{"name":"quorum","arguments":{"x-queue-type":"quorum","x-quorum-initial-group-size":1}}],
	"exchanges": [{"name":"auto","type":"fanout","durable":true,"auto_delete":true}, {"name":"plain","type":"fanout","durable":true}],
	"bindings": [{"source":"auto","destination":"first","destination_type":"queue","routing_key":""}]}`}

// trial is a pair of operations in a scope of their own.
type trial struct {
	scope
	steps  [2]func()
	failed [2]bool
}

func newTrial(t *testing.T, s scope, pair [2]string, random *rand.Rand) *trial {
	s.must(t, furnishing...)
	tr := &trial{scope: s}
	for i, name := range pair {
		op, node := operations[name], 1+random.IntN(len(s.Hosts))
		tr.steps[i] = func() { tr.failed[i] = s.call(node, op.request) != nil }
		if op.call != nil {
			conn := nodes.Must(amqp.Dial("amqp://guest:guest@" + s.Address(node, "amqp") + "/" + s.name))(t)
			t.Cleanup(func() { conn.Close() })
			channel := nodes.Must(conn.Channel())(t)
			tr.steps[i] = func() { tr.failed[i] = op.call(channel) != nil }
		}
	}
	return tr
}

// recreateParents reveals whatever a deleted virtual host or user has left behind.
func (tr *trial) recreateParents(t *testing.T) {
	for path, body := range map[string]string{"vhosts/NAME": `{"description":"new"}`, "users/NAME": `{"password_hash":"","tags":"new"}`} {
		if tr.call(1, "GET "+path) != nil {
			tr.must(t, "PUT "+path+" "+body)
		}
	}
}

func (tr *trial) outcome() string {
	return fmt.Sprintln("failed:", tr.failed) + tr.describe("definitions/NAME", "vhosts/NAME?columns=tracing,metadata", "vhost-limits/NAME",
		"users/NAME", "users/NAME/permissions", "users/NAME/topic-permissions", "queues/NAME/quorum?columns=members")
}

func TestConcurrentOperationsEqualOneOfTheirOrders(t *testing.T) {
	const seed, repetitions = 1, 3
	cluster, names := site.Start(t, site.Options{Nodes: 3}), slices.Sorted(maps.Keys(operations))
	for i, first := range names {
		for j, second := range names[:i] {
			if !slices.ContainsFunc([]byte(operations[first].subjects), func(b byte) bool { return slices.Contains([]byte(operations[second].subjects), b) }) {
				continue
			}
			t.Run(first+", "+second, func(t *testing.T) {
				t.Parallel()
				random := rand.New(rand.NewPCG(seed, uint64(i*len(names)+j)))
				var trials []*trial
				for k := range 2 + repetitions {
					tr := newTrial(t, scope{cluster, fmt.Sprintf("pair-%d-%d-%d.", i, j, k)}, [2]string{first, second}, random)
					if trials = append(trials, tr); k < 2 {
						tr.steps[k]()
						tr.steps[1-k]()
					} else {
						runTogether(tr.steps, random)
					}
					tr.recreateParents(t)
				}
				nodes.Poller{Timeout: 20 * time.Second, Interval: 100 * time.Millisecond}.Eventually(t, func() error {
					orders := []string{trials[0].outcome(), trials[1].outcome()}
					for _, tr := range trials[2:] {
						if got := tr.outcome(); !slices.Contains(orders, got) {
							return fmt.Errorf("together:\n%s\nin order:\n%s\nin reverse order:\n%s", got, orders[0], orders[1])
						}
					}
					return nil
				})
			})
		}
	}
}

func runTogether(steps [2]func(), random *rand.Rand) {
	var running sync.WaitGroup
	for _, step := range steps {
		delay := time.Duration(random.IntN(500)) * time.Microsecond
		running.Go(func() {
			time.Sleep(delay)
			step()
		})
	}
	running.Wait()
}
