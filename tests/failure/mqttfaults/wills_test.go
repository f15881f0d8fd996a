//go:build full

package mqttfaults

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"trine/internal/drill/mqttclient"
)

const (
	// watchers is the number of sessions that receive the wills. Each has only ten unacknowledged messages by default.
	watchers = 8

	shortDelay = 4 * time.Second
	online     = "online"
)

// wills has devices whose retained will is "offline", followed by the number of the connection.
type wills struct {
	cluster  *cluster
	watchers []*client
	prompt   []*client // return, have no will delay, and then retain the message "online"
	delayed  []*client // return, and have a will delay
	lost     []*client // do not return

	mu      sync.Mutex
	arrived map[will]time.Time // for the first time
}

type will struct{ topic, payload string }

func offline(attempt int) string { return fmt.Sprint("offline ", attempt) }

// willOf returns the will of a device's latest connection.
func willOf(cl *client) will { return will{cl.Will.Topic, offline(cl.current().attempt)} }

func (c *cluster) watchWills() *wills {
	c.t.Helper()
	w := &wills{cluster: c, arrived: map[will]time.Time{}}
	for i := range watchers {
		cl := c.newClient("watcher", i)
		cl.filter, cl.qos = fmt.Sprintf("status/%d/+", i), 1
		cl.Receive = func(m mqttclient.Message) {
			w.mu.Lock()
			defer w.mu.Unlock()
			if key := (will{m.Topic, string(m.Payload)}); w.arrived[key].IsZero() {
				w.arrived[key] = time.Now()
			}
		}
		w.watchers = append(w.watchers, cl)
	}
	c.start(w.watchers...)
	return w
}

// newDevices returns devices on one node, or on all nodes if that is 0.
func (w *wills) newDevices(name string, first, n, node int, delay time.Duration) (devices []*client) {
	for i := first; i < first+n; i++ {
		cl := w.cluster.newClient(name, i)
		if node != 0 {
			cl.home = node
		}
		cl.Will = &mqttclient.Message{Topic: fmt.Sprintf("status/%d/%s", i%watchers, cl.ID), QoS: 1, Retain: true}
		cl.beforeConnect = func(attempt int) { cl.Will.Payload = []byte(offline(attempt)) }
		if cl.WillDelay = delay; delay == 0 { // a delay needs MQTT 5.0 and a session that outlasts it
			cl.V311 = i%2 == 1
			cl.Expiry *= time.Duration(i / 2 % 2)
		}
		devices = append(devices, cl)
	}
	return devices
}

// addPrompt returns the new devices, which the caller must start, as with the next two functions.
func (w *wills) addPrompt(n, node int) []*client {
	devices := w.newDevices("prompt", len(w.prompt), n, node, 0)
	for _, cl := range devices {
		cl.afterConnect = func() {
			cl.Publish(mqttclient.Message{Topic: cl.Will.Topic, Payload: []byte(online), QoS: 1, Retain: true}, func(err error) {
				if err != nil {
					w.cluster.t.Errorf("%s failed to publish its status: %v", cl.ID, err)
				}
			})
		}
	}
	w.prompt = append(w.prompt, devices...)
	return devices
}

func (w *wills) addDelayed(n, node int, delay time.Duration) []*client {
	devices := w.newDevices("delayed", len(w.delayed), n, node, delay)
	w.delayed = append(w.delayed, devices...)
	return devices
}

// addLost creates devices that do not close their connections even if their node is silent.
func (w *wills) addLost(n, node int, delay time.Duration) []*client {
	devices := w.newDevices("lost", len(w.lost), n, node, delay)
	for _, cl := range devices {
		cl.once, cl.Timeout = true, 0
	}
	w.lost = append(w.lost, devices...)
	return devices
}

func (w *wills) returning() []*client { return slices.Concat(w.watchers, w.prompt, w.delayed) }

func willsOf(devices []*client) (all []will) {
	for _, cl := range devices {
		all = append(all, willOf(cl))
	}
	return all
}

// await waits for some wills, and returns how long after a given time they have arrived.
func (w *wills) await(due []will, after time.Time) (took durations) {
	w.cluster.t.Helper()
	w.cluster.await("the wills", func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		took = took[:0]
		return forAll(due, func(one will) error {
			at, arrived := w.arrived[one]
			if took = append(took, at.Sub(after)); !arrived {
				return fmt.Errorf("%q has not arrived on %s", one.payload, one.topic)
			}
			return nil
		})
	})
	return took
}

// checkDelays returns an error if a will has arrived before its delay, or although its device has returned in time.
// Call it after the wills of the lost devices have arrived.
func (w *wills) checkDelays() error {
	w.mu.Lock()
	arrived := maps.Clone(w.arrived)
	w.mu.Unlock()
	topics := map[string]string{}
	for one := range arrived {
		topics[one.topic] = one.payload
	}
	return forAll(slices.Concat(w.delayed, w.lost), func(cl *client) error {
		const tolerance = time.Second // an isolated node answers pings until it notices its isolation
		l := cl.current()
		if cl.once {
			if waited := arrived[willOf(cl)].Sub(l.conn.LastAlive()); cl.WillDelay > 0 && waited < cl.WillDelay-tolerance {
				return fmt.Errorf("the will of %s has arrived after %v, but its delay is %v", cl.ID, waited, cl.WillDelay)
			}
		} else if payload, found := topics[cl.Will.Topic]; found && l.up() && l.longestOffline < cl.WillDelay-tolerance {
			return fmt.Errorf("%q has arrived from %s, which was offline for at most %v and has a will delay of %v",
				payload, cl.ID, l.longestOffline, cl.WillDelay)
		}
		return nil
	})
}

// checkStatus returns an error unless a node retains "online" for the prompt devices, and the will of the lost devices
// that have no delay.
func (w *wills) checkStatus(node int) error {
	if err := forAll(w.prompt, (*client).checkSettled); err != nil {
		return err
	}
	want := map[string]string{}
	for _, cl := range w.prompt {
		want[cl.Will.Topic] = online
	}
	for _, cl := range w.lost {
		if cl.WillDelay == 0 {
			want[cl.Will.Topic] = "offline"
		}
	}
	got, err := w.cluster.readRetained(node, "status/#", want)
	if err != nil {
		return err
	}
	return forAll(slices.Sorted(maps.Keys(want)), func(topic string) error {
		if !strings.HasPrefix(got[topic], want[topic]) {
			return fmt.Errorf("node %d retains %q on %s, want %q", node, got[topic], topic, want[topic])
		}
		return nil
	})
}
