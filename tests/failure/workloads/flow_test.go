//go:build full

package workloads

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// driver speaks the protocols of one kind of flow. Each method's connections are closed when its context ends.
type driver interface {
	// create declares the queues, topics or sessions.
	create(ctx context.Context) error
	// connect opens a publisher's connection.
	connect(ctx context.Context, publisher int) (sender, error)
	// consume passes messages to flow.receive until an error occurs. The reader of a log stops when it has them all.
	consume(ctx context.Context, consumer int) error
	// release deletes the messages that consuming does not remove.
	release(ctx context.Context) error
}

// sender publishes messages, and returns nil if all of them were acknowledged.
type sender func(ids []int) error

// flow runs the clients of a flowSpec, and records their results.
type flow struct {
	flowSpec
	run    *run
	name   string
	driver driver
	filler []byte // what follows the ID in each body

	firstCommit sync.Once
	pauses      []sync.Once  // by consumer
	attempts    atomic.Int64 // messages that were sent, including repeated ones
	stored      sync.Map     // the IDs that RocketMQ has acknowledged

	mu       sync.Mutex
	sent     int
	seen     [][]bool // by consumer and message ID
	received []int    // by consumer, without duplicates
	failures map[string]int
}

const idBytes = 4

var randomBytes = sync.OnceValue(func() []byte {
	b := make([]byte, 16*mib)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b) // never fails
	return b
})

func newFlow(r *run, name string, spec flowSpec) *flow {
	f := &flow{flowSpec: spec, run: r, name: name, filler: randomBytes()[:spec.size-idBytes],
		pauses: make([]sync.Once, spec.consumers), received: make([]int, spec.consumers), failures: map[string]int{}}
	if f.feature == compressed {
		f.filler = make([]byte, len(f.filler))
	}
	for range f.consumers {
		f.seen = append(f.seen, make([]bool, f.messages))
	}
	f.driver = map[kind]driver{queues: rabbitDriver{f}, stream: rabbitDriver{f}, mqttTopics: mqttDriver{f},
		kafkaTopic: kafkaDriver{f}, rocketTopic: rocketDriver{f}, rocketGRPC: grpcDriver{rocketDriver{f}}}[f.kind]
	return f
}

// body returns the content of a message, and counts an attempt to send it.
func (f *flow) body(id int) []byte {
	f.attempts.Add(1)
	return append(binary.BigEndian.AppendUint32(nil, uint32(id)), f.filler...)
}

// receive checks and records a delivery. Duplicates are allowed where clients retry.
func (f *flow) receive(consumer int, body []byte) {
	if len(body) != f.size || !bytes.Equal(body[idBytes:], f.filler) || int(binary.BigEndian.Uint32(body)) >= f.messages {
		f.run.abort(fmt.Errorf("consumer %d of %s received a corrupt message of %d bytes: %.16x", consumer, f.name, len(body), body))
		return
	}
	id := binary.BigEndian.Uint32(body)
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.seen[consumer][id] {
		f.seen[consumer][id] = true
		f.received[consumer]++
		f.run.progress.Add(1)
	} else if len(f.failures) == 0 {
		f.disturbed("consumer %d received message %d twice", consumer, id)
	}
}

// needsAllNodes reports whether the publishers may have to wait for the end of a fault.
func (f *flow) needsAllNodes() bool {
	return !f.replicated && (f.kind == kafkaTopic || f.kind == queues && f.feature != unconfirmed)
}

// isWitness reports whether a consumer takes the place of confirms. Such a consumer is always connected and fast, and
// its queue is on a healthy node.
func (f *flow) isWitness(consumer int) bool { return f.feature == unconfirmed && consumer == 0 }

// hasAll reports whether a consumer has received every message.
func (f *flow) hasAll(consumer int) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.received[consumer] == f.messages
}

// published reports whether all messages were acknowledged.
func (f *flow) published() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.sent == f.messages && (!f.isWitness(0) || f.received[0] == f.messages)
}

// consumed reports whether all consumers have received the messages that they must receive.
func (f *flow) consumed() bool {
	if f.feature == unconfirmed && f.run.restart || f.feature == purged {
		return true
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for consumer, count := range f.received {
		mayMiss := f.feature == unconfirmed && f.run.fault != noFault && f.queueNode(consumer) == clusterSize
		if count < f.messages && !mayMiss {
			return false
		}
	}
	return true
}

// attemptedBytes returns the most disk space that one log needs for the messages and their duplicates.
func (f *flow) attemptedBytes() int { return int(f.attempts.Load()) * (f.size + kib) }

func (f *flow) summary() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	total := 0
	for _, count := range f.received {
		total += count
	}
	text := fmt.Sprintf("%s: sent %d of %d, received %d of %d", f.name, f.sent, f.messages, total, f.messages*f.consumers)
	for failure, count := range f.failures {
		text += fmt.Sprintf("\n  %d times: %s", count, failure)
	}
	return text
}

// retry repeats an attempt, with a growing pause, until it succeeds or ctx ends.
func (f *flow) retry(ctx context.Context, role string, attempt func(context.Context) error) {
	for pause := 200 * time.Millisecond; ctx.Err() == nil; pause = min(2*pause, 4*time.Second) {
		attemptCtx, cancel := context.WithCancel(ctx)
		err := attempt(attemptCtx)
		cancel()
		if err == nil || ctx.Err() != nil {
			return
		}
		text := fmt.Sprintf("%s: %.200v", role, err)
		if !f.isSendTimeout(err) {
			f.disturbed("%s", text)
		}
		f.mu.Lock()
		if len(f.failures) < 8 || f.failures[text] > 0 {
			f.failures[text]++
		}
		f.mu.Unlock()
		sleep(ctx, pause/2+rand.N(pause))
	}
}

// publish sends one publisher's share of the messages, and stays connected until ctx ends.
func (f *flow) publish(ctx context.Context, publisher int) {
	var ids []int
	for id := publisher; id < f.messages; id += f.publishers {
		ids = append(ids, id)
	}
	isRetry := false
	f.retry(ctx, "publisher", func(ctx context.Context) error {
		// Each retry during the fault would add duplicates to the healthy queues.
		for isRetry && f.needsAllNodes() && f.run.faultActive.Load() && ctx.Err() == nil {
			sleep(ctx, tick)
		}
		isRetry = true
		send, err := f.driver.connect(ctx, publisher)
		if err != nil {
			return err
		}
		for len(ids) > 0 {
			count := min(f.batch, len(ids))
			if err := send(ids[:count]); err != nil {
				return err
			}
			ids = ids[count:]
			f.mu.Lock()
			f.sent += count
			f.mu.Unlock()
			f.run.progress.Add(1)
			if f.publisherPause > 0 {
				sleep(ctx, f.publisherPause)
			}
		}
		<-ctx.Done()
		return nil
	})
}

// delayCommit makes the first transactions of all publishers overlap. It waits until their node has stopped reading,
// either because it has all their messages or because it delays the others.
func (f *flow) delayCommit(ctx context.Context) {
	f.firstCommit.Do(func() {
		node := f.run.members[0]
		for before := -mib; node.procValue("io", "rchar:") >= before+mib && ctx.Err() == nil; {
			before = node.procValue("io", "rchar:")
			sleep(ctx, 2*time.Second)
		}
	})
}

func (f *flow) startPublishers(clients *group) {
	for publisher := range f.publishers {
		clients.start(func(ctx context.Context) { f.publish(ctx, publisher) })
	}
}

// startConsumers starts the consumers that have the given arrival.
func (f *flow) startConsumers(clients *group, now arrival) {
	for consumer := range f.consumers {
		due := f.arrival
		if f.isWitness(consumer) {
			due = early
		}
		if due == now {
			clients.start(func(ctx context.Context) {
				f.retry(ctx, "consumer", func(ctx context.Context) error { return f.driver.consume(ctx, consumer) })
			})
		}
	}
}

// consumerName returns the name of a consumer's queue, session or group.
func (f *flow) consumerName(consumer int) string { return fmt.Sprint(f.name, "-", consumer) }

// queueNode returns the node of a consumer's queue. It is the same for all queues of one thread of sendConcurrently.
func (f *flow) queueNode(consumer int) int { return 1 + consumer%concurrentSendsMax%f.run.nodes }

// consumerAddress returns a listener of a node that no fault affects.
func (f *flow) consumerAddress(consumer int, listener string) string {
	return f.run.servers.Address(1+consumer%min(f.run.nodes, clusterSize-1), listener)
}

// throttle delays a consumer that has read some bytes. A slow consumer reads 256 KiB per second.
func (f *flow) throttle(ctx context.Context, consumer, bytes int) {
	if bytes > 0 {
		f.pauses[consumer].Do(func() { sleep(ctx, f.consumerPause) })
	}
	if f.pace == fast || f.isWitness(consumer) {
		return
	}
	var elapsed <-chan time.Time
	if f.pace == slow {
		elapsed = time.After(time.Duration(bytes) * time.Second / (256 * kib))
	}
	select {
	case <-elapsed:
	case <-f.run.draining:
	case <-ctx.Done():
	}
}

// dialConsumer is like dial, but the connection reads at the flow's pace. Client libraries read ahead, so a slow
// application alone would not fill the node's buffers.
func (f *flow) dialConsumer(ctx context.Context, consumer int, address string) (net.Conn, error) {
	conn, err := dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return &pacedConn{Conn: conn, throttle: func(bytes int) { f.throttle(ctx, consumer, bytes) }}, nil
}

type pacedConn struct {
	net.Conn
	throttle func(bytes int)
	unpaced  int // bytes read since the last call of throttle
}

func (c *pacedConn) Read(b []byte) (int, error) {
	if c.unpaced >= 64*kib { // more than any handshake
		c.throttle(c.unpaced)
		c.unpaced = 0
	}
	n, err := c.Conn.Read(b)
	c.unpaced += n
	return n, err
}

// interruptedConn calls pause before each write that follows the first 128 KiB.
type interruptedConn struct {
	net.Conn
	pause   func()
	written int
}

func (c *interruptedConn) Write(b []byte) (int, error) {
	if c.written >= 128*kib {
		c.pause()
	}
	c.written += len(b)
	return c.Conn.Write(b)
}

// dial opens a connection that is closed when ctx ends.
func dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err == nil {
		context.AfterFunc(ctx, func() { conn.Close() })
	}
	return conn, err
}
