//go:build full

package mqttfaults

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/drill/mqttclient"
)

// retained publishes retained messages, and remembers what the broker has acknowledged.
type retained struct {
	cluster *cluster
	writer  *client
	topics  int
	round   int
	want    map[string]string
}

// retain stores a message on each of a number of topics.
func (c *cluster) retain(topics int) *retained {
	c.t.Helper()
	r := &retained{cluster: c, writer: c.newClient("writer", 0), topics: topics, want: map[string]string{}}
	c.start(r.writer)
	r.write(func(int) (string, bool) { return "first", true })
	return r
}

// change replaces a third of the messages and deletes another third. Each call selects other thirds.
func (r *retained) change() {
	r.cluster.t.Helper()
	r.round++
	r.write(func(i int) (string, bool) {
		third := (i + r.round) % 3
		return []string{fmt.Sprint("round ", r.round), "", ""}[third], third < 2
	})
}

func (r *retained) write(payloadOf func(topic int) (payload string, write bool)) {
	t := r.cluster.t
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*poller.Timeout)
	defer cancel()
	const window = 200
	slots := make(chan struct{}, window)
	acquire := func() {
		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
			t.Fatalf("timed out publishing retained messages; last error: %v", r.writer.current().err)
		}
	}
	for i := range r.topics {
		payload, write := payloadOf(i)
		if !write {
			continue
		}
		topic := fmt.Sprintf("retained/%d/%d", i%100, i)
		if r.want[topic] = payload; payload == "" {
			delete(r.want, topic)
		}
		acquire()
		r.writer.Publish(mqttclient.Message{Topic: topic, Payload: []byte(payload), QoS: qosOf(i / 1000), Retain: true}, func(err error) {
			if <-slots; err != nil {
				t.Errorf("retain a message on %s: %v", topic, err)
			}
		})
	}
	for range window {
		acquire()
	}
}

// check returns an error unless a new subscription on a node gets exactly the acknowledged messages.
func (r *retained) check(node int, filter string) error {
	got, err := r.cluster.readRetained(node, filter, r.want)
	if err != nil {
		return err
	}
	return forAll(slices.Sorted(maps.Keys(got)), func(topic string) error {
		if got[topic] != r.want[topic] {
			return fmt.Errorf("node %d retains %q on %s, want %q", node, got[topic], topic, r.want[topic])
		}
		return nil
	})
}

var readers atomic.Int32

// readRetained subscribes with a clean session. It returns the retained messages once it has one for each key of want.
func (c *cluster) readRetained(node int, filter string, want map[string]string) (map[string]string, error) {
	const stallMax = 10 * time.Second
	ctx, cancel := context.WithCancelCause(c.t.Context())
	defer cancel(nil)
	stalled := time.AfterFunc(stallMax, func() { cancel(errors.New("no further message arrives")) })
	defer stalled.Stop()

	var mu sync.Mutex
	got, missing := map[string]string{}, len(want)
	s := &mqttclient.Session{ID: fmt.Sprint("reader-", readers.Add(1)), Receive: func(m mqttclient.Message) {
		mu.Lock()
		defer mu.Unlock()
		if _, repeated := got[m.Topic]; repeated || !m.Retain {
			return
		}
		stalled.Reset(stallMax)
		if got[m.Topic] = string(m.Payload); want[m.Topic] != "" {
			if missing--; missing == 0 {
				cancel(nil)
			}
		}
	}}
	conn, err := s.Connect(ctx, c.address(node))
	if err != nil {
		return nil, err
	}
	if err = conn.Subscribe(ctx, filter, 1); err == nil {
		err = conn.Wait(ctx)
	}
	if conn.Disconnect(); missing > 0 {
		return nil, fmt.Errorf("node %d has not sent %d of %d retained messages for %s: %w", node, missing, len(want), filter,
			errors.Join(err, context.Cause(ctx)))
	}
	return got, nil
}
