//go:build full

package mqttfaults

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"trine/internal/drill/mqttclient"
	"trine/tests/support/nodes"
)

func TestSessionsSurviveEveryFaultOfEveryNodeAtScale(t *testing.T) {
	var faults []fault
	for _, kind := range []string{kill, pause, isolate} {
		for node := 1; node <= size; node++ {
			faults = append(faults, fault{kind, node})
		}
	}
	startCluster(t).newScenario(1000, time.Second).run(append(faults, killAll)...)
}

func TestWillsOfAKilledNodeArriveAtScale(t *testing.T) {
	const victim, delay = 1, 10 * time.Second
	c := startCluster(t)
	w := c.watchWills()
	lost, prompt := w.addLost(4500, victim, 0), w.addPrompt(500, victim)
	devices := slices.Concat(lost, prompt, w.addLost(100, victim, delay), w.addDelayed(400, victim, delay))
	for _, cl := range prompt {
		cl.Timeout = 0 // a kill closes the connections, so they need no pings
	}
	c.start(devices...)
	c.await("the status messages", func() error { return forAll(prompt, (*client).checkSettled) })
	if n := len(affected(devices, fault{kill, victim})); n < len(devices) {
		t.Fatalf("only %d of %d devices are connected to node %d", n, len(devices), victim)
	}
	due, began := willsOf(slices.Concat(lost, prompt)), time.Now()
	repair := c.inject(fault{kill, victim})
	t.Logf("wills without a delay: %v", w.await(due, began))
	t.Logf("returning devices: %v", c.awaitReturn(slices.Concat(prompt, w.delayed), began))
	w.await(willsOf(w.lost), began)
	repair()
	for node := 1; node <= size; node++ {
		c.await("the status of the devices", func() error { return w.checkStatus(node) })
	}
	check(t, w.checkDelays())
	var offline durations
	for _, cl := range w.delayed {
		offline = append(offline, cl.current().longestOffline)
	}
	t.Logf("offline times of the devices that return within a will delay of %v: %v", delay, offline)
}

func TestRetainedMessagesSurviveAKillAtScale(t *testing.T) {
	c := startCluster(t)
	began := time.Now()
	r := c.retain(100_000)
	t.Logf("%d messages stored in %v", len(r.want), time.Since(began))
	for victim := 1; victim <= size; victim++ { // one of them leads the retained messages
		repair := c.inject(fault{kill, victim})
		for node := 1; node <= size; node++ {
			if began := time.Now(); node != victim {
				c.await("the retained messages", func() error { return r.check(node, "#") })
				t.Logf("node %d killed: node %d has sent all of them in %v", victim, node, time.Since(began))
			}
		}
		repair()
	}
}

func TestReconnectionsBesideAKafkaProducerAtScale(t *testing.T) {
	c := startCluster(t)
	var devices []*client
	var received atomic.Int32
	for i := range 15_000 {
		cl := c.newClient("device", i)
		cl.home, cl.Expiry, cl.Timeout, cl.filter = 1, 0, 0, "commands/"+cl.ID
		var first sync.Once
		cl.Receive = func(mqttclient.Message) { first.Do(func() { received.Add(1) }) }
		devices = append(devices, cl)
	}
	c.start(devices...)
	latencies := c.startProducer()
	time.Sleep(3 * time.Second)
	t.Logf("idle: Kafka latencies: %v", latencies(time.Now().Add(-2*time.Second)))

	began := time.Now()
	for _, cl := range devices {
		go cl.current().conn.Close()
	}
	t.Logf("all clients reconnect to their node: %v; Kafka latencies: %v", c.awaitReturn(devices, began), latencies(began))
	time.Sleep(3 * time.Second)
	moving, began := affected(devices, fault{kill, 1}), time.Now() // a client that has timed out is on another node
	c.inject(fault{kill, 1})
	t.Logf("their node is killed: %v; Kafka latencies: %v", c.awaitReturn(moving, began), latencies(began))

	sender := c.newClient("sender", 1)
	c.start(sender)
	for _, cl := range devices {
		sender.Publish(mqttclient.Message{Topic: cl.filter, Payload: []byte("command"), QoS: 1}, func(error) {})
	}
	c.await("a message for each device", func() error {
		if n := int(received.Load()); n < len(devices) {
			return fmt.Errorf("%d of %d have received one; sender: %+v", n, len(devices), sender.State())
		}
		return nil
	})
}

func TestOfflineSessionsSurviveAKillAtScale(t *testing.T) {
	const sessions, idle = 50_000, 40 * time.Second // the time after which nodes have freed what only active queues need
	c := startCluster(t)
	c.SetFailureTimeout(t, 5*time.Second) // as the manual recommends for this size if CPU time is scarce
	before, began := c.residentKiB(), time.Now()
	c.forSessions(sessions, 1, func(ctx context.Context, cl *client) error {
		conn, err := cl.Connect(ctx, c.address(cl.home))
		if err != nil {
			return err
		}
		defer conn.Disconnect()
		return conn.Subscribe(ctx, "commands/"+cl.ID, 1)
	})
	t.Logf("%d sessions created in %v", sessions, time.Since(began))
	time.Sleep(idle)
	after := c.residentKiB()
	t.Logf("resident memory: %d MiB per node, %.1f KiB per replica", after/size>>10, float64(after-before)/(size*sessions))

	led := c.streamsLed(2)
	total := led[0] + led[1] + led[2] - 1 // each node has one stream that ends with it
	if total < sessions {
		t.Fatalf("the nodes lead %v queues, want %d in total", led, sessions)
	}
	began = time.Now()
	c.inject(fault{kill, 1})
	for node := 2; node <= size; node++ {
		c.await("new leaders", func() error {
			if now := c.streamsLed(node); now[1]+now[2] < total {
				return fmt.Errorf("the nodes lead %v of %d queues", now, total)
			}
			return nil
		})
	}
	t.Logf("new leaders for %d queues after %v", led[0], time.Since(began))
	c.forSessions(sessions, 97, c.resumeAndReceive)
}

// resumeAndReceive checks on a surviving node that a session is present, and that its subscription works.
func (c *cluster) resumeAndReceive(ctx context.Context, cl *client) error {
	received := make(chan struct{})
	arrived := sync.OnceFunc(func() { close(received) })
	cl.Receive = func(mqttclient.Message) { arrived() }
	conn, err := cl.Connect(ctx, c.address(max(cl.home, 2)))
	if err != nil {
		return err
	}
	defer conn.Disconnect()
	if !conn.Present {
		c.t.Errorf("the session of %s is not present", cl.ID)
		return nil
	}
	if err := cl.PublishAndWait(ctx, mqttclient.Message{Topic: "commands/" + cl.ID, Payload: []byte("command"), QoS: 1}); err != nil {
		return err
	}
	select {
	case <-received:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("wait for a message: %w", ctx.Err())
	}
}

// forSessions calls try for every step-th session until it succeeds, for 200 sessions at a time.
func (c *cluster) forSessions(sessions, step int, try func(context.Context, *client) error) {
	c.t.Helper()
	var next atomic.Int64
	var running sync.WaitGroup
	for range 200 {
		running.Go(func() {
			for i := int(next.Add(1)-1) * step; i < sessions && !c.t.Failed(); i = int(next.Add(1)-1) * step {
				cl := c.newClient("device", i)
				cl.Timeout = 0
				ctx, cancel := context.WithTimeout(c.t.Context(), poller.Timeout)
				err := try(ctx, cl)
				for ; err != nil && ctx.Err() == nil; err = try(ctx, cl) {
					time.Sleep(retryPause)
				}
				if cancel(); err != nil {
					c.t.Errorf("%s: %v", cl.ID, err)
				}
			}
		})
	}
	if running.Wait(); c.t.Failed() {
		c.t.FailNow()
	}
}

// streamsLed returns how many queues each node leads, according to one node.
func (c *cluster) streamsLed(node int) (led [size]int) {
	c.t.Helper()
	var all []struct {
		Node int
		Led  int `json:"streams_led"`
	}
	c.await("the list of nodes", func() error { return nodes.API(c.Hosts[node-1], "GET", "guest:guest", "trine/v1/nodes", nil, &all) })
	for _, n := range all {
		led[n.Node-1] = n.Led
	}
	return led
}

// residentKiB returns the resident memory of all nodes together.
func (c *cluster) residentKiB() (sum int) {
	c.t.Helper()
	for _, p := range c.Nodes {
		_, line, _ := strings.Cut(string(nodes.Must(os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID())))(c.t)), "VmRSS:")
		var kib int
		nodes.Must(fmt.Sscan(line, &kib))(c.t)
		sum += kib
	}
	return sum
}

func TestWillsOfASilentNodeArriveAfterItsSuspension(t *testing.T) {
	const suspension = 15 * time.Second
	c := startCluster(t)
	watcher, silent := c.connectDevice(1, "watcher", 0).subscribe("wills", 1), c.connectDevice(2, "silent", 0)
	repair, began := c.inject(fault{pause, 2}), time.Now()
	if watcher.expect("silent"); time.Since(began) < suspension {
		t.Errorf("the will arrived after %v, want at least %v", time.Since(began), suspension)
	}
	repair()
	silent.awaitClose()
}
