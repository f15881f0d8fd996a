//go:build full

package mqttfaults

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"trine/internal/drill/mqttclient"
	"trine/internal/launch/netns"
	"trine/tests/support/nodes"
)

// device is one connection that never reconnects. Its will is its client ID on the topic "wills".
type device struct {
	mqttclient.Session
	*mqttclient.Conn
	cluster *cluster

	mu       sync.Mutex
	payloads []string
}

func (c *cluster) connectDevice(node int, id string, expiry time.Duration) *device {
	c.t.Helper()
	d := &device{cluster: c}
	d.ID, d.Expiry, d.Will = id, expiry, &mqttclient.Message{Topic: "wills", Payload: []byte(id), QoS: 1}
	d.Receive = func(m mqttclient.Message) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.payloads = append(d.payloads, string(m.Payload))
	}
	d.Conn = nodes.Must(d.Connect(c.timeout(), c.address(node)))(c.t)
	c.t.Cleanup(d.Close)
	return d
}

func (c *cluster) timeout() context.Context {
	ctx, cancel := context.WithTimeout(c.t.Context(), poller.Timeout)
	c.t.Cleanup(cancel)
	return ctx
}

func (d *device) subscribe(filter string, qos byte) *device {
	d.cluster.t.Helper()
	check(d.cluster.t, d.Subscribe(d.cluster.timeout(), filter, qos))
	return d
}

func (d *device) publish(topic, payload string) {
	d.cluster.t.Helper()
	check(d.cluster.t, d.PublishAndWait(d.cluster.timeout(), mqttclient.Message{Topic: topic, Payload: []byte(payload), QoS: 1}))
}

// expect waits until the device has received exactly the given payloads, apart from repetitions.
func (d *device) expect(want ...string) {
	d.cluster.t.Helper()
	d.cluster.await("the messages of "+d.ID, func() error {
		d.mu.Lock()
		defer d.mu.Unlock()
		if got := slices.Compact(slices.Clone(d.payloads)); !slices.Equal(got, want) {
			return fmt.Errorf("got %.20q, want %q; closed: %v", got, want, d.Closed())
		}
		return nil
	})
}

func (d *device) awaitClose() {
	d.cluster.t.Helper()
	d.cluster.await("the end of a connection", func() error {
		if !d.Closed() {
			return fmt.Errorf("the old connection of %s is open", d.ID)
		}
		return nil
	})
}

func TestClientsOutlastAPauseAndABrokenLink(t *testing.T) {
	c := startCluster(t)
	watcher := c.connectDevice(2, "watcher", 0).subscribe("wills", 1)
	staying := []*device{
		c.connectDevice(2, "qos0", 0).subscribe("commands", 0),
		c.connectDevice(2, "clean", 0).subscribe("commands", 1),
		c.connectDevice(2, "persistent", time.Hour).subscribe("commands", 1),
	}
	c.connectDevice(2, "dashboard", 0).subscribe("metrics", 0)
	old, control := c.connectDevice(2, "moving", time.Hour).subscribe("commands", 1), c.connectDevice(3, "control", 0)

	// The suspension outlasts these steps only if none of them waits for the paused node.
	repair, began := c.inject(fault{pause, 2}), time.Now()
	moved := c.connectDevice(1, "moving", time.Hour)
	t.Logf("the takeover took %v", time.Since(began))
	for range 8 {
		control.publish("metrics", string(make([]byte, 512<<10)))
	}
	repair()
	old.awaitClose()
	control.publish("commands", "after the pause")
	for _, d := range append(staying, moved) {
		d.expect("after the pause")
	}
	old.expect()
	watcher.expect("moving")

	old = c.connectDevice(2, "valve", time.Hour).subscribe("valve", 1)
	defer nodes.Must(c.Network.Inject(netns.Between([]int{1}, []int{2}), netns.Fault{Partition: true}))(t)()
	began = time.Now()
	moved = c.connectDevice(1, "valve", time.Hour).subscribe("new", 1)
	t.Logf("the takeover and the subscription across a broken link took %v", time.Since(began))
	old.awaitClose()
	control.publish("valve", "close")
	control.publish("new", "open")
	moved.expect("close", "open")
	old.expect()
}
