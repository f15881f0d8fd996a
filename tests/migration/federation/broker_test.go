//go:build full

package federation

import (
	"fmt"
	"net/url"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"trine/tests/support/nodes"
)

const patience = 60 * time.Second

var (
	check      = nodes.Check
	eventually = nodes.Poller{Timeout: patience, Interval: 100 * time.Millisecond}.Eventually
)

// Both clusters have the default cluster name.
var small, large *nodes.Cluster

func TestMain(m *testing.M) {
	os.Exit(nodes.Main(func() int {
		dir, err := os.MkdirTemp("", "trine-federation-")
		if err != nil {
			fmt.Println(err)
			return 1
		}
		defer os.RemoveAll(dir)
		if small, err = nodes.DevAt("127.0.71.1", dir+"/small", 1); err != nil {
			fmt.Println(err)
			return 1
		}
		defer small.Stop()
		if large, err = nodes.DevAt("127.0.72.1", dir+"/large", 3); err != nil {
			fmt.Println(err)
			return 1
		}
		defer large.Stop()
		code := m.Run()
		if code != 0 {
			fmt.Print(small.Complaints(), large.Complaints())
		}
		return code
	}))
}

type object = map[string]any

// site is a virtual host of a Trine or RabbitMQ cluster.
type site struct {
	t     *testing.T
	hosts []string
	vhost string
}

var lastVHost atomic.Int32

func newSite(t *testing.T, hosts []string) *site {
	s := &site{t, hosts, fmt.Sprint("site", lastVHost.Add(1))}
	s.create()
	return s
}

func (s *site) create() {
	check(s.t, s.api("PUT", "vhosts/"+s.vhost, object{}, nil))
	check(s.t, s.api("PUT", "permissions/"+s.vhost+"/guest", object{"configure": ".*", "write": ".*", "read": ".*"}, nil))
	s.t.Cleanup(func() { check(s.t, s.api("DELETE", "vhosts/"+s.vhost, nil, nil)) })
}

func (s *site) api(method, path string, body, answer any) error {
	return s.apiAs("guest:guest", method, path, body, answer)
}

func (s *site) apiAs(login, method, path string, body, answer any) error {
	return nodes.API(s.hosts[0], method, login, path, body, answer)
}

func (s *site) uris() (uris []string) {
	for _, host := range s.hosts {
		uris = append(uris, "amqp://guest:guest@"+host+"/"+s.vhost)
	}
	return uris
}

func (s *site) channel() *amqp.Channel {
	s.t.Helper()
	conn, err := amqp.Dial(s.uris()[0])
	check(s.t, err)
	s.t.Cleanup(func() { conn.Close() })
	ch, err := conn.Channel()
	check(s.t, err)
	check(s.t, ch.Confirm(false))
	return ch
}

func (s *site) setUpstream(name string, upstream *site, keys object) {
	s.t.Helper()
	value := object{"uri": upstream.uris(), "reconnect-delay": 1}
	for key, v := range keys {
		value[key] = v
	}
	check(s.t, s.api("PUT", "parameters/federation-upstream/"+s.vhost+"/"+name, object{"value": value}, nil))
}

// setPolicy applies a policy to the exchanges and queues whose names start with "fed".
func (s *site) setPolicy(applyTo string, definition object) {
	s.t.Helper()
	check(s.t, s.api("PUT", "policies/"+s.vhost+"/"+applyTo, object{"pattern": "^fed", "apply-to": applyTo, "definition": definition}, nil))
}

func (s *site) federate(applyTo string, upstream *site, keys object) {
	s.t.Helper()
	s.setUpstream("up", upstream, keys)
	s.setPolicy(applyTo, object{"federation-upstream": "up"})
}

type link struct {
	ID, Node, Type, Upstream, URI, Status, Error, Exchange, Queue, Timestamp string
	LocalConnection                                                          string `json:"local_connection"`
}

// awaitLinks waits until the site has exactly n links, all with the given status.
func (s *site) awaitLinks(n int, status string) (links []link) {
	s.t.Helper()
	eventually(s.t, func() error {
		links = nil
		err := s.api("GET", "federation-links/"+s.vhost, nil, &links)
		if err != nil || len(links) != n || slices.ContainsFunc(links, func(l link) bool { return l.Status != status }) {
			return fmt.Errorf("links of %s: %+v (%v), want %d %s", s.vhost, links, err, n, status)
		}
		return nil
	})
	return links
}

// awaitMirrored waits until the bindings that links have made on an exchange have exactly these sorted keys.
func (s *site) awaitMirrored(exchange string, want ...string) {
	s.t.Helper()
	eventually(s.t, func() error {
		var bindings []struct {
			Key       string `json:"routing_key"`
			Arguments object
		}
		err := s.api("GET", "exchanges/"+s.vhost+"/"+url.PathEscape(exchange)+"/bindings/source", nil, &bindings)
		var keys []string
		for _, b := range bindings {
			if b.Arguments["x-bound-from"] != nil {
				keys = append(keys, b.Key)
			}
		}
		if slices.Sort(keys); err != nil || !slices.Equal(keys, want) {
			return fmt.Errorf("mirrored bindings of %s in %s: %q (%v), want %q", exchange, s.vhost, keys, err, want)
		}
		return nil
	})
}

// names returns the names of the site's queues or exchanges.
func (s *site) names(kind string) (names []string) {
	s.t.Helper()
	var all []struct{ Name string }
	check(s.t, s.api("GET", kind+"/"+s.vhost, nil, &all))
	for _, o := range all {
		names = append(names, o.Name)
	}
	return names
}

func (s *site) declareQueue(ch *amqp.Channel, name, queueType string) {
	s.t.Helper()
	_, err := ch.QueueDeclare(name, true, false, false, false, amqp.Table{"x-queue-type": queueType})
	check(s.t, err)
}

// subscribe binds the queue "inbox" to the topic exchange "fed", and consumes from it.
func (s *site) subscribe(key string) (*amqp.Channel, <-chan amqp.Delivery) {
	s.t.Helper()
	ch := s.channel()
	check(s.t, ch.ExchangeDeclare("fed", "topic", true, false, false, false, nil))
	s.declareQueue(ch, "inbox", "quorum")
	check(s.t, ch.QueueBind("inbox", key, "fed", false, nil))
	deliveries, err := ch.Consume("inbox", "", true, false, false, false, nil)
	check(s.t, err)
	return ch, deliveries
}

func (s *site) publish(ch *amqp.Channel, exchange, key string, m amqp.Publishing) {
	s.t.Helper()
	confirmation, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, m)
	check(s.t, err)
	if !confirmation.Wait() {
		s.t.Fatalf("message %q was not confirmed", m.Body)
	}
}

func body(text string) amqp.Publishing { return amqp.Publishing{Body: []byte(text)} }

// expect returns the next delivery, which must have the given body.
func (s *site) expect(deliveries <-chan amqp.Delivery, want string) (d amqp.Delivery) {
	s.t.Helper()
	select {
	case d = <-deliveries:
	case <-time.After(patience):
	}
	if string(d.Body) != want {
		s.t.Fatalf("%s received %q with headers %v, want %q", s.vhost, d.Body, d.Headers, want)
	}
	return d
}

func (s *site) ready(ch *amqp.Channel, queue string) int {
	s.t.Helper()
	q, err := ch.QueueDeclarePassive(queue, true, false, false, false, nil)
	check(s.t, err)
	return q.Messages
}

// path returns the entries of a message's x-received-from header.
func path(d amqp.Delivery) (hops []amqp.Table) {
	entries, _ := d.Headers["x-received-from"].([]any)
	for _, entry := range entries {
		hops = append(hops, entry.(amqp.Table))
	}
	return hops
}
