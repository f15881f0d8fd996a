//go:build full

package highavailability

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"trine/internal/launch"
	"trine/tests/support/nodes"
	"trine/tests/support/outage"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

// targets are the interruptions that the guide promises to producers and consumers on an idle machine.
var targets = []struct {
	client             *outage.Client
	producer, consumer float64 // seconds
}{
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

const (
	// slack is by how many seconds an interruption may exceed its target on a busy machine. The sum is still less than
	// the timeout after which each client would recover by itself: 10 s for franz-go, and at least 30 s for the others.
	slack = 6
	// observation is the minimum time for which clients are watched after a fault.
	observation     = 10 * time.Second
	recoveryTimeout = 90 * time.Second
)

// cluster is a site that follows the guide, with running clients.
type cluster struct {
	*outage.Site
	t    *testing.T
	load *outage.Load
}

func newConfig(t *testing.T) outage.Config {
	dir := nodes.Must(os.MkdirTemp(os.Getenv("HA_KEEP"), "ha"))(t) // t.TempDir is too long for Unix sockets
	if os.Getenv("HA_KEEP") == "" {
		t.Cleanup(func() { os.RemoveAll(dir) })
	} else {
		t.Log("the logs are in", dir)
	}
	return outage.Config{Repository: nodes.Must(filepath.Abs("../../.."))(t), Trine: nodes.Must(nodes.Program())(t), Dir: dir}
}

// start returns a cluster whose metadata leader also has the floating address.
func start(t *testing.T) *cluster {
	site := newSite(t, func(config outage.Config) (*outage.Site, error) { return outage.StartTrine(config, true) })
	nodes.Check(t, site.StartBalancer(t.Context(), nodes.Must(site.Leader(t.Context()))(t)))
	return startClients(t, site)
}

// newSite starts a site that ends with the test.
func newSite(t *testing.T, start func(outage.Config) (*outage.Site, error)) *outage.Site {
	site := nodes.Must(start(newConfig(t)))(t)
	t.Cleanup(site.Close)
	return site
}

// startClients connects the selected clients to the site's load balancer.
func startClients(t *testing.T, site *outage.Site) *cluster {
	classes := t.TempDir()
	nodes.Check(t, outage.CompileProbes("../../..", classes))

	selected := nodes.Must(regexp.Compile(os.Getenv("HA_CLIENTS")))(t)
	var clients []*outage.Client
	for _, target := range targets {
		if selected.MatchString(target.client.Name) {
			clients = append(clients, target.client)
		}
	}
	if len(clients) == 0 {
		t.Fatalf("HA_CLIENTS=%s matches no client", selected)
	}
	load := nodes.Must(site.StartLoad(t.Context(), classes, outage.Balanced, clients...))(t)
	t.Cleanup(load.Close)
	return &cluster{Site: site, t: t, load: load}
}

func (c *cluster) addressOwner() int { return nodes.Must(c.AddressOwner(c.t.Context()))(c.t) }

// describe returns a machine's number and its current roles.
func (c *cluster) describe(machine int) string {
	text := fmt.Sprint("machine ", machine)
	if machine == c.addressOwner() {
		text += ", owner of the address"
	}
	if machine == nodes.Must(c.Leader(c.t.Context()))(c.t) {
		text += ", metadata leader"
	}
	return text
}

// checkTargets waits until the clients have recovered from an event that began at the given time. It logs their
// interruptions, and fails the test if one is so long that the client may have waited for its own timeout.
func (c *cluster) checkTargets(event string, began time.Time) {
	c.t.Helper()
	time.Sleep(time.Until(began.Add(observation)))
	if err := c.load.AwaitFlowing(c.t.Context(), recoveryTimeout); err != nil {
		c.t.Errorf("%s: %v", event, err)
	}
	results := nodes.Must(c.load.Interruptions(began, time.Now()))(c.t)
	var table strings.Builder
	for _, target := range targets {
		r, running := results[target.client]
		if !running {
			continue
		}
		producer, consumer := r.Producer.Seconds(), r.Consumer.Seconds()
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
}

// checkDelivery ends the load, and accounts for every message.
func (c *cluster) checkDelivery() {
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

// killAndRepair turns a machine off until the clients have recovered. Its return must not interrupt them either.
func (c *cluster) killAndRepair(machine int) {
	name := c.describe(machine)
	fault := nodes.Must(c.PowerOff(machine))(c.t)
	c.checkTargets("death of "+name, fault)
	began := time.Now()
	nodes.Check(c.t, c.PowerOn(machine))
	c.checkTargets(fmt.Sprint("return of machine ", machine), began)
}

func TestClientsSurviveTheDeathOfEachMachine(t *testing.T) {
	c := start(t)
	first := c.addressOwner()
	if leader := nodes.Must(c.Leader(t.Context()))(t); leader != first {
		t.Fatalf("before any fault, machine %d has the address and machine %d leads the metadata; expected the same", first, leader)
	}
	c.killAndRepair(first)
	// The second victim does not have the address, so that HAProxy alone has to free the clients.
	third := c.addressOwner()
	if third == first {
		t.Fatalf("the address moved back to machine %d", first)
	}
	c.killAndRepair(1 + 2 + 3 - first - third)
	c.killAndRepair(third)
	c.checkDelivery()
}

// An idle consumer sends nothing, so it cannot notice by itself that the other end of its connection is gone.
func TestIdleConsumersResumeWhenTheAddressMoves(t *testing.T) {
	c := start(t)
	owner := c.addressOwner()
	name := c.describe(owner)
	nodes.Check(t, c.load.Pause())
	time.Sleep(6 * time.Second) // the consumers acknowledge, and commit their offsets
	fault := nodes.Must(c.PowerOff(owner))(t)
	nodes.Check(t, c.load.Resume())
	c.checkTargets("death of "+name, fault)
	c.checkDelivery()
}

// A disconnected owner keeps the address. When its network returns, it has to give the address up.
func TestIdleConsumersResumeWhenTwoOwnersOfTheAddressMeet(t *testing.T) {
	c := start(t)
	if c.addressOwner() != 1 { // machine 1 has the highest priority
		c.killAndRepair(c.addressOwner())
	}
	if owner := c.addressOwner(); owner != 1 {
		t.Fatalf("machine %d has the address, expected machine 1", owner)
	}
	began := time.Now()
	reconnect := nodes.Must(c.Disconnect(1))(t)
	c.checkTargets("disconnection of machine 1", began)
	nodes.Check(t, c.load.Pause())
	time.Sleep(6 * time.Second) // the consumers acknowledge, and commit their offsets
	const successor = 2         // the machine with the next priority
	began = time.Now()
	nodes.Check(t, errors.Join(reconnect(), c.load.Resume()))
	c.checkTargets("reconnection of machine 1", began)
	if owner := c.addressOwner(); owner != successor {
		t.Errorf("machine %d has the address, expected that machine %d keeps it", owner, successor)
	}
	c.checkDelivery()
}

func TestRollingRestartOfNodesMeetsTheTargets(t *testing.T) {
	c := start(t)
	for machine := 1; machine <= outage.Machines; machine++ {
		name, began := c.describe(machine), time.Now()
		nodes.Check(t, c.RestartNode(machine))
		c.checkTargets("restart of Trine on "+name, began)
	}
	c.checkDelivery()
}

func TestRollingRestartOfMachinesMeetsTheTargets(t *testing.T) {
	c := start(t)
	for machine := 1; machine <= outage.Machines; machine++ {
		name, began := c.describe(machine), time.Now()
		nodes.Check(t, c.StopNode(machine))
		c.checkTargets("stop of Trine on "+name, began)
		began = time.Now()
		nodes.Check(t, c.Shutdown(machine))
		time.Sleep(5 * time.Second) // the reboot
		nodes.Check(t, c.PowerOn(machine))
		c.checkTargets("reboot of "+name, began)
	}
	c.checkDelivery()
}

func TestFullCPULoadDropsNoNode(t *testing.T) {
	duration := nodes.Must(time.ParseDuration(cmp.Or(os.Getenv("HA_CPU_LOAD"), "10m")))(t)
	c := start(t)
	const dropped, moved = " is DOWN", "Entering MASTER STATE"
	before := map[string][]string{dropped: c.BalancerLog(dropped), moved: c.BalancerLog(moved)}
	var spinners launch.Cluster
	for i := range 2 * runtime.NumCPU() {
		spinners = append(spinners, &launch.Process{Name: fmt.Sprint("spinner ", i), Program: "sh", Args: []string{"-c", "while :; do :; done"}, Log: os.DevNull})
	}
	t.Cleanup(spinners.Kill)
	nodes.Check(t, spinners.Start())
	time.Sleep(duration)
	spinners.Kill()
	for text, earlier := range before {
		if lines := c.BalancerLog(text); len(lines) != len(earlier) {
			t.Errorf("%q was logged %d times under load:\n%s", text, len(lines)-len(earlier), strings.Join(lines, ""))
		}
	}
	c.checkDelivery()

	// A real failure must appear in the same logs, or the check above proves nothing.
	nodes.Must(c.PowerOff(c.addressOwner()))(t)
	for text, earlier := range before {
		for deadline := time.Now().Add(time.Minute); len(c.BalancerLog(text)) == len(earlier); time.Sleep(100 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("%q was not logged after a machine died", text)
			}
		}
	}
}
