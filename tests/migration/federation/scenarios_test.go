//go:build full

package federation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// scenarios work with Trine or RabbitMQ on either side.
var scenarios = map[string]func(t *testing.T, up, down *site){
	"exchange link mirrors bindings and cleans up": exchangeLink,
	"pair delivers each message once":              pair,
	"ring delivers each message once":              ring,
	"max-hops ends a chain":                        chain,
	"queue link moves messages only on demand":     queueLink,
	"blue-green move loses no confirmed message":   blueGreen,
	"upstream settings shape the upstream's queue": upstreamSettings,
}

// runScenarios runs one scenario at a time. When an upstream is set, RabbitMQ restarts the links of all upstreams
// with that name in any virtual host, and deletes their queues.
func runScenarios(t *testing.T, up, down []string) {
	for name, scenario := range scenarios {
		t.Run(name, func(t *testing.T) { scenario(t, newSite(t, up), newSite(t, down)) })
	}
}

func TestFederationBetweenClusters(t *testing.T) {
	t.Parallel()
	runScenarios(t, small.Hosts, large.Hosts)
}

func isInternal(name string) bool { return strings.HasPrefix(name, "federation: ") }

func exchangeLink(t *testing.T, up, down *site) {
	local, inbox := down.subscribe("a.*")
	down.federate("exchanges", up, nil)
	l := down.awaitLinks(1, "running")[0]
	if l.Type != "exchange" || l.Exchange != "fed" || l.Upstream != "up" || strings.Contains(l.URI, "guest") || l.LocalConnection == "" {
		t.Errorf("status: %+v", l)
	}
	up.awaitMirrored("fed", "a.*")
	remote := up.channel()
	up.publish(remote, "fed", "b.1", body("unbound"))
	up.publish(remote, "fed", "a.1", amqp.Publishing{Body: []byte("first"), UserId: "guest", MessageId: "m1", Headers: amqp.Table{"h": int32(7)}})
	d := down.expect(inbox, "first")
	if d.RoutingKey != "a.1" || d.UserId != "" || d.MessageId != "m1" || d.Headers["h"] != int32(7) || len(path(d)) != 1 {
		t.Fatalf("received %+v", d)
	}
	if hop := path(d)[0]; hop["exchange"] != "fed" || hop["vhost"] != up.vhost || hop["redelivered"] != false ||
		hop["cluster-name"] == nil || hop["uri"] != l.URI {
		t.Errorf("x-received-from: %v", hop)
	}

	check(down.t, local.QueueBind("inbox", "b.*", "fed", false, nil))
	up.awaitMirrored("fed", "a.*", "b.*")
	check(down.t, local.QueueUnbind("inbox", "a.*", "fed", nil))
	up.awaitMirrored("fed", "b.*")
	up.publish(remote, "fed", "b.1", body("second"))
	down.expect(inbox, "second")

	before := slices.DeleteFunc(up.names("exchanges"), func(name string) bool { return !isInternal(name) })
	check(down.t, down.api("DELETE", "federation-links/vhost/"+down.vhost+"/"+l.ID+"/"+l.Node+"/restart", nil, nil))
	eventually(up.t, func() error {
		after := slices.DeleteFunc(up.names("exchanges"), func(name string) bool { return !isInternal(name) })
		if len(after) != 1 || slices.Equal(before, after) {
			return fmt.Errorf("internal exchanges before the restart: %q, after it: %q", before, after)
		}
		return nil
	})
	up.awaitMirrored("fed", "b.*")
	up.publish(remote, "fed", "b.1", body("third"))
	down.expect(inbox, "third")

	check(down.t, down.api("DELETE", "policies/"+down.vhost+"/exchanges", nil, nil))
	down.awaitLinks(0, "")
	eventually(up.t, func() error {
		if names := append(up.names("queues"), up.names("exchanges")...); slices.ContainsFunc(names, isInternal) {
			return fmt.Errorf("left on the upstream: %q", names)
		}
		return nil
	})
}

func pair(t *testing.T, up, down *site) { cycle(t, up, down) }

func ring(t *testing.T, up, down *site) { cycle(t, up, down, newSite(t, up.hosts)) }

// cycle makes each site the upstream of the next one, with more hops than the cycle is long.
func cycle(t *testing.T, sites ...*site) {
	var channels []*amqp.Channel
	var inboxes []<-chan amqp.Delivery
	for _, s := range sites {
		ch, inbox := s.subscribe("#")
		channels, inboxes = append(channels, ch), append(inboxes, inbox)
	}
	for i, s := range sites {
		sites[(i+1)%len(sites)].federate("exchanges", s, object{"max-hops": 9})
	}
	for _, s := range sites {
		s.awaitLinks(1, "running")
		s.awaitMirrored("fed", slices.Repeat([]string{"#"}, len(sites)-1)...) // one from each of the others
	}
	// Links keep the order, so a message that went around again would arrive before one of the later messages.
	for round := range 2 {
		for i, s := range sites {
			text := fmt.Sprint(round, " from ", s.vhost)
			s.publish(channels[i], "fed", "k", body(text))
			for hops := range sites {
				if d := s.expect(inboxes[(i+hops)%len(sites)], text); len(path(d)) != hops {
					t.Errorf("path after %d hops: %v", hops, path(d))
				}
			}
		}
	}
}

func chain(t *testing.T, first, second *site) {
	third := newSite(t, first.hosts)
	middle, secondInbox := second.subscribe("#")
	_, thirdInbox := third.subscribe("k")
	second.federate("exchanges", first, object{"max-hops": 2})
	third.federate("exchanges", second, object{"max-hops": 1})
	third.awaitLinks(1, "running")
	second.awaitMirrored("fed", "k")
	first.awaitMirrored("fed", "#")
	first.publish(first.channel(), "fed", "k", body("far"))
	second.expect(secondInbox, "far")
	second.publish(middle, "fed", "k", body("near"))
	third.expect(thirdInbox, "near")
}

func upstreamSettings(t *testing.T, up, down *site) {
	_, inbox := down.subscribe("#")
	down.setUpstream("east", up, object{"expires": 600000, "message-ttl": 300000, "queue-type": "quorum",
		"bind-nowait": true, "channel-use-mode": "single", "ack-mode": "on-publish", "prefetch-count": 7})
	down.setUpstream("unused", up, nil)
	check(down.t, down.api("PUT", "parameters/federation-upstream-set/"+down.vhost+"/some",
		object{"value": []object{{"upstream": "east", "exchange": "source"}}}, nil))
	down.setPolicy("exchanges", object{"federation-upstream-set": "some"})
	down.awaitLinks(1, "running")
	up.awaitMirrored("source", "#")
	var queues []struct {
		Name      string
		Arguments object
	}
	check(up.t, up.api("GET", "queues/"+up.vhost, nil, &queues))
	want := "map[x-expires:600000 x-internal-purpose:federation x-message-ttl:300000 x-queue-type:quorum]"
	if q := queues[0]; fmt.Sprint(q.Arguments) != want || !strings.HasPrefix(q.Name, "federation: source -> ") ||
		!strings.HasSuffix(q.Name, ":"+down.vhost+":fed") {
		t.Errorf("upstream queue: %+v", q)
	}
	up.publish(up.channel(), "source", "k", body("renamed"))
	if d := down.expect(inbox, "renamed"); d.Exchange != "fed" {
		t.Errorf("the message's exchange is %q", d.Exchange)
	}
}

func queueLink(t *testing.T, up, down *site) {
	local, remote := down.channel(), up.channel()
	down.declareQueue(local, "fed", "classic")
	down.federate("queues", up, object{"prefetch-count": 5})
	if l := down.awaitLinks(1, "running")[0]; l.Type != "queue" || l.Queue != "fed" {
		t.Errorf("status: %+v", l)
	}
	const total = 2000
	check(up.t, remote.QueueBind("fed", "key", "amq.direct", false, nil)) // the link has declared the queue
	up.publish(remote, "amq.direct", "key", amqp.Publishing{Body: []byte("0"), Headers: amqp.Table{"CC": []any{"other"}}})
	for i := 1; i < total-1; i++ {
		check(up.t, remote.Publish("", "fed", false, false, body(fmt.Sprint(i))))
	}
	up.publish(remote, "", "fed", body(fmt.Sprint(total-1)))
	time.Sleep(time.Second)
	if n := up.ready(remote, "fed"); n != total {
		t.Fatalf("without a consumer, %d of %d messages stayed on the upstream", n, total)
	}

	check(down.t, local.Qos(1, 0, false))
	deliveries, err := local.Consume("fed", "", false, false, false, false, nil)
	check(down.t, err)
	d := down.expect(deliveries, "0")
	if h := d.Headers; h["x-original-exchange"] != "amq.direct" || h["x-original-routing-key"] != "key" || h["CC"] != nil ||
		h["x-original-cc"] == nil || len(path(d)) != 1 || path(d)[0]["queue"] != "fed" || path(d)[0]["visit-count"] != int64(1) {
		t.Errorf("headers: %v", h)
	}
	time.Sleep(time.Second)
	if n := up.ready(remote, "fed"); n < total/2 {
		t.Fatalf("with a busy consumer, only %d of %d messages stayed on the upstream", n, total)
	}
	_, err = remote.QueuePurge("fed", false)
	check(up.t, err)
	_, err = local.QueuePurge("fed", false)
	check(down.t, err)
	check(down.t, d.Ack(false))

	// The upstream's own consumer takes precedence over the link.
	eventually(up.t, func() error {
		if q, err := remote.QueueDeclarePassive("fed", true, false, false, false, nil); err != nil || q.Consumers != 1 {
			return fmt.Errorf("the link does not consume: %+v, %v", q, err)
		}
		return nil
	})
	own, err := remote.Consume("fed", "", true, false, false, false, nil)
	check(up.t, err)
	for i := range 10 {
		up.publish(remote, "", "fed", body(fmt.Sprint("own ", i)))
		up.expect(own, fmt.Sprint("own ", i))
	}
}

// blueGreen moves a consumer and then a publisher to another broker while both keep running.
func blueGreen(_ *testing.T, blue, green *site) {
	blue.declareQueue(blue.channel(), "fed", "quorum")
	green.declareQueue(green.channel(), "fed", "quorum")
	var l ledger
	stopConsumer := l.consume(blue, "fed")
	stopPublisher := l.publish(blue, "", "fed")
	l.awaitProgress(blue)

	green.federate("queues", blue, nil)
	green.awaitLinks(1, "running")
	defer l.consume(green, "fed")()
	stopConsumer()
	l.awaitProgress(green)

	stopGreenPublisher := l.publish(green, "", "fed")
	stopPublisher()
	l.awaitProgress(green)
	stopGreenPublisher()
	l.awaitAll(green)
	check(green.t, green.api("DELETE", "parameters/federation-upstream/"+green.vhost+"/up", nil, nil))
	green.awaitLinks(0, "")
}
