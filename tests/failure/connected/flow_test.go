//go:build full

package connected

import (
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// sendInterval is the pause between two messages of a flow.
const sendInterval = 400 * time.Millisecond

// flow is a sequence of numbered messages from a publisher to consumers, which continues throughout the disturbance.
type flow struct {
	c        *cell
	apps     []*application // those that must keep their connections in a gentle column
	owner    *application   // if set, the messages may be lost together with its connection
	failover bool           // the messages must also flow while a lasting disturbance continues

	canceled atomic.Bool // the broker has told the consumer that its subscription has ended
	stopped  atomic.Bool

	mu        sync.Mutex
	sent      int
	confirmed []int
	received  map[int]bool
	newest    int
	receivers []string // of each delivery since the disturbance began
}

func (c *cell) newFlow() *flow { return &flow{c: c, received: map[int]bool{}} }

// failsOver marks a flow whose queue or topic is replicated, and whose clients follow a failover within seconds.
func (f *flow) failsOver() *flow {
	f.failover = true
	return f
}

func (f *flow) add(app *application) *application {
	f.apps = append(f.apps, app)
	return app
}

// publish starts to send messages. send returns nil if the broker has confirmed the message.
func (f *flow) publish(send func(body string) error) {
	f.publishAsync(func(body string) error {
		err := send(body)
		if err == nil {
			f.confirm(body)
		}
		return err
	})
}

// publishAsync is like publish for a library that reports confirmations separately. The caller passes them to confirm.
func (f *flow) publishAsync(send func(body string) error) {
	go func() {
		for ok := true; ok && !f.stopped.Load(); ok = f.c.sleep(sendInterval) {
			f.mu.Lock()
			f.sent++
			body := strconv.Itoa(f.sent)
			f.mu.Unlock()
			if err := send(body); err != nil {
				f.c.note("failed to publish: %v", err)
			}
		}
	}()
}

func (f *flow) confirm(body string) {
	number, _ := strconv.Atoi(body) // the flow has created the body
	f.mu.Lock()
	defer f.mu.Unlock()
	f.confirmed = append(f.confirmed, number)
}

func (f *flow) receive(body string) { f.receiveAs("consumer", body) }

func (f *flow) receiveAs(receiver, body string) {
	number, _ := strconv.Atoi(body) // any other body counts as 0, which no check waits for
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.received[number], f.newest = true, max(f.newest, number); f.c.run.begun.Load() {
		f.receivers = append(f.receivers, receiver)
	}
}

// awaitMessages waits until a message that is sent after the call has arrived, and a later one has been confirmed.
func (f *flow) awaitMessages(result string) {
	f.c.Helper()
	f.mu.Lock()
	earlier := f.sent
	f.mu.Unlock()
	f.c.Await(result, func() any {
		f.mu.Lock()
		defer f.mu.Unlock()
		switch {
		case len(f.confirmed) == 0 || f.confirmed[len(f.confirmed)-1] <= earlier:
			return "not confirmed"
		case f.newest > earlier:
			return "flowing"
		case f.canceled.Load():
			return "canceled"
		}
		return "silent"
	}, "flowing")
}

// disturb takes the flow through all phases. Afterward, the publisher is still running.
func (f *flow) disturb() {
	c, column := f.c, f.c.run.column
	c.Helper()
	c.Enter(before)
	f.awaitMessages("messages")
	c.Enter(during)
	if waitsForNode := column.frozen && c.client == c.run.disturbed; f.failover && !column.brief && !column.full && !waitsForNode {
		f.awaitMessages("messages meanwhile")
	}
	c.Enter(after)
	f.awaitMessages("messages")
}

// finish stops the publisher, and checks that every confirmed message has arrived.
func (f *flow) finish() {
	f.c.Helper()
	f.stopped.Store(true)
	f.c.expectFirstConnections(f.apps...)
	if f.canceled.Load() || f.owner != nil && f.owner.reconnected() {
		return
	}
	f.c.Await("lost messages", func() any {
		f.mu.Lock()
		defer f.mu.Unlock()
		lost := slices.DeleteFunc(slices.Clone(f.confirmed), func(number int) bool { return f.received[number] })
		if len(lost) == 0 {
			return "none"
		}
		f.c.note("confirmed, but not received: %v", lost)
		return "some"
	}, "none")
}

// verify is the whole test of a row that checks nothing but its flow.
func (f *flow) verify() {
	f.c.Helper()
	f.disturb()
	f.finish()
}

// recentReceivers returns a query for the consumers of the latest deliveries, which ignores those before this call.
func (f *flow) recentReceivers() func() []string {
	const deliveries = 5
	f.mu.Lock()
	defer f.mu.Unlock()
	earlier := len(f.receivers)
	return func() []string {
		f.mu.Lock()
		defer f.mu.Unlock()
		if len(f.receivers) < earlier+deliveries {
			return nil
		}
		return slices.Compact(slices.Sorted(slices.Values(f.receivers[len(f.receivers)-deliveries:])))
	}
}

// receiversSinceDisturbance returns the consumers that have received messages since the disturbance began.
func (f *flow) receiversSinceDisturbance() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Compact(slices.Sorted(slices.Values(f.receivers)))
}

func (f *flow) awaitOneReceiver() {
	f.c.Helper()
	receivers := f.recentReceivers()
	f.c.Await("active consumers", func() any { return len(receivers()) }, "1")
}
