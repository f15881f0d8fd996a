//go:build full

package highavailability

import (
	"context"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"trine/tests/support/nodes"
	"trine/tests/support/outage"
)

// target is the interruption that the guide promises to a client's producers and consumers on an idle machine.
type target struct {
	client             *outage.Client
	producer, consumer float64 // seconds
}

var targets = []target{
	{outage.RocketMQJava5, 3, 3},
	{outage.RocketMQJava4, 6, 6}, // with the options of the manual
	// This consumer waits 30 s for a pull on a closed connection, and has no setting to shorten that.
	{outage.RocketMQGo, 6, 30 + 6},
	{outage.RocketMQGRPC, 6, 6},
	{outage.KafkaJava, 3, 3},
	{outage.KafkaTransactions, 3, 3},
	{outage.LibrdkafkaIdempotent, 3, 3}, // by default, its retries can reorder messages
	{outage.FranzGo, 3, 3},
	{outage.Pika, 3, 3},
	{outage.Paho, 3, 3},
	// These libraries pause for 5 s before they reconnect. The stream client can pause twice.
	{outage.RabbitMQJava, 5 + 3, 5 + 3},
	{outage.StreamJava, 2*5 + 3, 2*5 + 3},
}

// afterAbandonment applies to producers or consumers that are found to have requests pending on a closed connection.
// These requests wait for their timeout, which the broker cannot prevent.
var afterAbandonment = target{outage.RocketMQJava5, 6, 30 + 3}

const (
	// slack is by how many seconds an interruption may exceed its target on a busy machine. The sum is still less than
	// the timeout after which each client would recover by itself: 10 s for franz-go, and at least 30 s for the others.
	slack = 6
	// observation is the minimum time for which clients are watched after a fault.
	observation     = 10 * time.Second
	recoveryTimeout = 90 * time.Second
)

// clients is the load of a test.
type clients struct {
	t       *testing.T
	load    *outage.Load
	targets []target // of the clients in load
}

// loadTarget is an outage.Installation or an outage.Site.
type loadTarget interface {
	StartLoad(ctx context.Context, classes string, machine int, clients ...*outage.Client) (*outage.Load, error)
}

// startLoad starts the clients of the targets. The following checks apply to them.
func (c *clients) startLoad(on loadTarget, classes string, targets []target) {
	var all []*outage.Client
	for _, target := range targets {
		all = append(all, target.client)
	}
	c.load, c.targets = nodes.Must(on.StartLoad(c.t.Context(), classes, outage.Balanced, all...))(c.t), targets
	c.t.Cleanup(c.load.Close)
}

// startSelected starts the clients that HA_CLIENTS selects.
func (c *clients) startSelected(on loadTarget) {
	names := nodes.Must(regexp.Compile(os.Getenv("HA_CLIENTS")))(c.t)
	selected := slices.DeleteFunc(slices.Clone(targets), func(t target) bool { return !names.MatchString(t.client.Name) })
	if len(selected) == 0 {
		c.t.Fatalf("HA_CLIENTS=%s matches no client", names)
	}
	classes := c.t.TempDir()
	nodes.Check(c.t, outage.CompileProbes("../../..", classes))
	c.startLoad(on, classes, selected)
}

// checkTargets waits until the clients have recovered from an event that began at the given time. It logs their
// interruptions, and fails the test if one is so long that the client may have waited for its own timeout. It returns the
// longest one, in seconds.
func (c *clients) checkTargets(event string, began time.Time) (longest float64) {
	c.t.Helper()
	time.Sleep(time.Until(began.Add(observation)))
	if err := c.load.AwaitFlowing(c.t.Context(), recoveryTimeout); err != nil {
		c.t.Errorf("%s: %v", event, err)
	}
	targets := slices.Clone(c.targets)
	for i := range targets {
		if targets[i].client == afterAbandonment.client {
			c.allowForAbandonment(&targets[i], event, began)
		}
	}
	results := nodes.Must(c.load.Interruptions(began, time.Now()))(c.t)
	var table strings.Builder
	for _, target := range targets {
		r := results[target.client]
		producer, consumer := r.Producer.Seconds(), r.Consumer.Seconds()
		longest = max(longest, producer, consumer)
		excess := max(producer-target.producer, consumer-target.consumer)
		fmt.Fprintf(&table, "\n%-20s producers %4.1f s, consumers %4.1f s, %3d failed sends %.120s", target.client.Name,
			producer, consumer, r.FailedSends, r.LastFailure)
		if excess > 0 {
			fmt.Fprintf(&table, " (above the targets of %v / %v s)", target.producer, target.consumer)
		}
		if excess > slack {
			c.t.Errorf("%s: producers / consumers of %s waited %.1f / %.1f s, probably for a timeout of their own; the limits are %v / %v s",
				event, target.client.Name, producer, consumer, target.producer+slack, target.consumer+slack)
		}
	}
	c.t.Logf("%s:%s", event, &table)
	return longest
}

// allowForAbandonment raises a target where afterAbandonment applies to an event. It then waits until the new limit has
// passed, because one queue can pause while its flow continues, and that pause must count for this event.
func (c *clients) allowForAbandonment(t *target, event string, began time.Time) {
	allow := func(role string, found time.Time, target *float64, seconds float64) {
		if found.After(began) {
			c.t.Logf("%s: a %s of %s did not cancel the requests of a closed connection", event, role, t.client.Name)
			*target = seconds
			time.Sleep(time.Until(found.Add(time.Duration(seconds+slack) * time.Second)))
		}
	}
	last := nodes.Must(c.load.Abandonment(t.client))(c.t)
	allow("producer", last.Producer, &t.producer, afterAbandonment.producer)
	allow("consumer", last.Consumer, &t.consumer, afterAbandonment.consumer)
}

// checkDelivery ends the load, and accounts for every message.
func (c *clients) checkDelivery() {
	c.t.Helper()
	results := nodes.Must(c.load.Finish(c.t.Context(), recoveryTimeout))(c.t)
	acked, duplicates := 0, 0
	for _, flow := range slices.Sorted(maps.Keys(results)) {
		d := results[flow]
		if d.Acked == 0 || len(d.Lost)+len(d.Reordered)+len(d.Unexpected)+len(d.Unanswered) > 0 {
			c.t.Errorf("flow %s: %+v", flow, d)
		}
		acked, duplicates = acked+d.Acked, duplicates+d.Duplicates
	}
	c.t.Logf("%d messages were acknowledged, and there were %d duplicates", acked, duplicates)
}
