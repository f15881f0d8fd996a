//go:build full

package faults

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/tests/support/nodes"
)

// writer writes numbered messages, one after the other, until it is told to stop.
type writer struct {
	name string
	put  func(ctx context.Context, text string) error

	mu    sync.Mutex
	acked []string
	gap   time.Duration // the longest time without an acknowledgement
}

func (w *writer) run(ctx context.Context, t *testing.T) {
	last := time.Now()
	for n := 0; ctx.Err() == nil; n++ {
		text := fmt.Sprintf("message %07d", n)
		one, cancel := context.WithTimeout(context.Background(), 40*time.Second)
		err := w.put(one, text)
		cancel()
		if err != nil {
			t.Errorf("%s: %s: %v", w.name, text, err)
			return
		}
		w.mu.Lock()
		w.acked = append(w.acked, text)
		w.gap = max(w.gap, time.Since(last))
		w.mu.Unlock()
		last = time.Now()
	}
}

func (w *writer) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.acked)
}

// TestARemovedNodeIsNotMissed: node 3 of 4 is drained and removed under load. Then node 2 is killed:
// nothing stops, and nothing that was acknowledged is lost.
func TestARemovedNodeIsNotMissed(t *testing.T) {
	c := devWithDefaultTimeout(t, 4)
	cl := kafka(t, c.Addresses("9092", 2), kgo.MaxBufferedRecords(100))
	ch := channel(t, c.Hosts[0])
	if err := ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	there := channel(t, c.Hosts[2]) // queues that begin on node 3
	for name, kind := range map[string]string{"quorum": "quorum", "classic": "classic"} {
		if _, err := there.QueueDeclare(name, true, false, false, false, amqp.Table{"x-queue-type": kind}); err != nil {
			t.Fatal(err)
		}
	}
	publish(t, c.Hosts[2], "classic", lines(0, 100))
	c.RocketTopic(t, "rocket", 1, 3)
	nodes.RocketSend(t, c.RocketProducer(t, "before"), nodes.RocketMessages("rocket", lines(0, 20)...)...)
	ws := []*writer{{name: "quorum", put: func(ctx context.Context, text string) error {
		d, err := ch.PublishWithDeferredConfirmWithContext(ctx, "", "quorum", true, false,
			amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(text)})
		if err != nil {
			return err
		}
		ok, err := d.WaitContext(ctx)
		if err == nil && !ok {
			err = errors.New("it was refused")
		}
		return err
	}}}
	for _, mode := range []string{"in-sync", "majority"} {
		topic(t, cl, mode, mode)
		if _, err := nodes.Trine("stream", "move", "kafka/"+mode+"/0", "--to", "3,1,2", "--http", c.Hosts[0]+":15672"); err != nil {
			t.Fatal(err)
		}
		ws = append(ws, &writer{name: mode, put: func(ctx context.Context, text string) error {
			return cl.ProduceSync(ctx, &kgo.Record{Topic: mode, Value: []byte(text)}).FirstErr()
		}})
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var wait sync.WaitGroup
	for _, w := range ws {
		wait.Go(func() { w.run(ctx, t) })
	}
	more := func(when string) { // every writer is served
		t.Helper()
		for _, w := range ws {
			for had, end := w.count(), time.Now().Add(40*time.Second); w.count() < had+20; time.Sleep(10 * time.Millisecond) {
				if time.Now().After(end) || t.Failed() {
					t.Fatalf("%s: nothing is written %s", w.name, when)
				}
			}
		}
	}
	more("at first")
	out, err := nodes.Trine("node", "remove", "3", "--http", c.Hosts[0]+":15672")
	if err != nil || !strings.Contains(out, "Removed node 3.") {
		t.Fatalf("%v: %s", err, out)
	}
	t.Log(out)
	c.Do(t, "kill", 2)
	more("with node 3 removed and node 2 killed")
	stop()
	wait.Wait()
	for _, w := range ws {
		t.Logf("%s: %d messages, %v at most without an acknowledgement", w.name, len(w.acked), w.gap)
	}
	for _, mode := range []string{"in-sync", "majority"} {
		w := ws[slices.IndexFunc(ws, func(w *writer) bool { return w.name == mode })]
		same(t, mode, everything(t, c.Addresses("9092", 0), mode, len(w.acked)), w.acked)
	}
	same(t, "quorum", peek(t, c.Hosts[3], "quorum", len(ws[0].acked)), ws[0].acked)
	c.Do(t, "start", 2) // the classic queue may live there
	same(t, "classic", peek(t, c.Hosts[0], "classic", 100), lines(0, 100))
	inbox := &nodes.Inbox{} // nobody has the name broker-3 but the nodes that are left
	c.RocketConsumer(t, "readers", "rocket", consumer.MessageSelector{}, inbox, nil)
	inbox.Await(t, lines(0, 20)...)
	said, err := nodes.Trine("dev", "start", "3", "--data", c.Data)
	if err == nil || !strings.Contains(said, "was removed from this cluster") {
		t.Errorf("the removed node starts again: %v, %s", err, said)
	}
}

func TestNodeConfirmsItsOwnRemoval(t *testing.T) {
	c := devWithDefaultTimeout(t, 4)
	out, err := nodes.Trine("node", "remove", "4", "--http", c.Address(4, "http"))
	if err != nil || !strings.Contains(out, "Removed node 4.") {
		t.Fatalf("the removal has failed: %v: %s", err, out)
	}
}

func TestQueueKeepsItsBindingsAfterAForcedRemoval(t *testing.T) {
	c := dev(t, 4)
	ch := channel(t, c.Hosts[3])
	queues := map[string]amqp.Table{"classic": nil, "quorum": {"x-queue-type": "quorum", "x-quorum-initial-group-size": int32(1)}}
	for name, arguments := range queues {
		nodes.Must(ch.QueueDeclare(name, true, false, false, false, arguments))(t)
		nodes.Check(t, ch.QueueBind(name, "", "amq.fanout", false, nil))
	}
	c.Do(t, "kill", 4)
	// The command would first wait for a drain.
	nodes.Check(t, c.API("POST", "guest:guest", "trine/v1/nodes/remove", `{"node":4,"force":true}`, nil))

	ch = channel(t, c.Hosts[0])
	nodes.Check(t, ch.Confirm(false))
	confirmation := nodes.Must(ch.PublishWithDeferredConfirm("amq.fanout", "", false, false, amqp.Publishing{Body: []byte("after")}))(t)
	if !confirmation.Wait() {
		t.Fatal("the message was not confirmed")
	}
	for name := range queues {
		if d, _, err := ch.Get(name, true); string(d.Body) != "after" {
			t.Fatalf("%s: got the message %q and the error %v, want the message that was published after the removal", name, d.Body, err)
		}
	}
}
