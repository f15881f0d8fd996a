package drill

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"
)

// tickRate is the number of ticks per second in each protocol. A tick is a message that contains the time of its sending.
const tickRate = 2

// toleratedPause is the longest pause of a node that must not cost any client its connection.
const toleratedPause = 10 * time.Second

// OrdinaryResult is what happened to the ordinary clients of one kind.
type OrdinaryResult struct {
	Kind        string
	Clients     int
	Connections int           // that the application opened; a library may open more
	Recovery    time.Duration // the longest time from the end of a fault to new progress
	Limit       time.Duration
}

// clientKind is one kind of ordinary client.
type clientKind struct {
	name     string
	timeouts time.Duration // for which its library's defaults can delay it after a fault
	// pinned clients connect only to their own node. The others try the next node after a failure.
	pinned bool
	// run connects to a node, calls c.connected once it has subscribed, and returns when the connection has closed.
	run func(ctx context.Context, c *ordinaryClient, node int) error
}

// ordinaryClient behaves like most applications: it subscribes once for each connection, and reconnects only when that
// has closed. It ignores silence.
type ordinaryClient struct {
	kind *clientKind
	home int

	mu          sync.Mutex
	node        int // 0 while it is not connected
	connections int
	progress    time.Time // the newest tick
	lastEvent   string    // an error or a notice from the broker
	disconnect  context.CancelFunc
	marked      int // the number of the connection that was open at the last mark, or 0
	recovery    time.Duration
}

func (c *ordinaryClient) update(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
}

func (c *ordinaryClient) connected(node int) {
	c.update(func() { c.node, c.connections = node, c.connections+1 })
}

func (c *ordinaryClient) note(event any) {
	c.update(func() { c.lastEvent = fmt.Sprintf("%v at %s", event, time.Now().Format("15:04:05.000")) })
}

func newTick() []byte { return strconv.AppendInt(nil, time.Now().UnixNano(), 10) }

func (c *ordinaryClient) received(tick []byte) {
	nanoseconds, _ := strconv.ParseInt(string(tick), 10, 64) // other messages are ignored
	c.update(func() {
		if sent := time.Unix(0, nanoseconds); sent.After(c.progress) {
			c.progress = sent
		}
	})
}

// keepConnected runs the client until ctx ends.
func (c *ordinaryClient) keepConnected(ctx context.Context, p *plan) {
	for node := c.home; ctx.Err() == nil; sleep(ctx, 250*time.Millisecond) {
		running, disconnect := context.WithCancel(ctx)
		c.update(func() { c.disconnect = disconnect })
		if err := c.kind.run(running, c, node); running.Err() == nil {
			c.note(err)
			p.ledger.Fail(fmt.Errorf("%s %d, on node %d: %w", c.kind.name, c.home, node, err))
		}
		disconnect()
		c.update(func() {
			if c.node != 0 || c.kind.pinned {
				node = c.home
			} else {
				node = node%p.topology.size() + 1
			}
			c.node = 0
		})
	}
}

// ordinaryClients are the ordinary clients of a soak test, and the publishers of their ticks.
type ordinaryClients struct {
	p       *plan
	maxStop time.Duration
	all     []*ordinaryClient
	closers
}

// start returns when all clients make progress.
func (o *ordinaryClients) start(ctx context.Context) error {
	for _, start := range []func(context.Context) error{o.startAMQP, o.startMQTT, o.startKafka, o.startRocketMQ} {
		if err := start(ctx); err != nil {
			return fmt.Errorf("prepare the ordinary clients: %w", err)
		}
	}
	for _, c := range o.all {
		o.onClose(background(func(ctx context.Context) { c.keepConnected(ctx, o.p) }))
	}
	if problems := o.check(ctx, false); len(problems) > 0 {
		return fmt.Errorf("start the ordinary clients: %s", problems[0])
	}
	for _, c := range o.all {
		c.update(func() { c.recovery = 0 })
	}
	return ctx.Err()
}

// add adds clients of a kind for the first count nodes.
func (o *ordinaryClients) add(kind clientKind, count int) {
	for _, node := range firstNodes(count) {
		o.all = append(o.all, &ordinaryClient{kind: &kind, home: node})
	}
}

// mark records which connections are open before a fault.
func (o *ordinaryClients) mark() {
	for _, c := range o.all {
		c.update(func() {
			if c.marked = 0; c.node != 0 {
				c.marked = c.connections
			}
		})
	}
}

// check waits until every client has made new progress, and describes those that have not. No fault may be in place.
// With keptConnections, it also describes the clients that have reconnected since the last mark.
func (o *ordinaryClients) check(ctx context.Context, keptConnections bool) (problems []string) {
	healed := time.Now()
	for waiting := slices.Clone(o.all); len(waiting) > 0 && ctx.Err() == nil; sleep(ctx, 50*time.Millisecond) {
		waiting = slices.DeleteFunc(waiting, func(c *ordinaryClient) bool {
			c.mu.Lock()
			defer c.mu.Unlock()
			waited, problem := time.Since(healed), ""
			switch {
			case c.progress.After(healed):
				if keptConnections && c.marked > 0 && c.connections > c.marked {
					problem = "lost its connection or subscription"
				}
			case waited <= o.maxStop+c.kind.timeouts:
				return false
			case c.node == 0:
				problem = fmt.Sprintf("has not reconnected within %.0fs", waited.Seconds())
			default:
				problem = fmt.Sprintf("is connected to node %d, but idle for %.0fs", c.node, waited.Seconds())
				c.disconnect() // so that the later faults are tested too
			}
			if c.recovery = max(c.recovery, waited); problem != "" {
				problems = append(problems, fmt.Sprintf("%s %d %s (last event: %q)", c.kind.name, c.home, problem, c.lastEvent))
			}
			return true
		})
	}
	return problems
}

func (o *ordinaryClients) results() (all []OrdinaryResult) {
	for _, c := range o.all {
		if c.home == 1 {
			all = append(all, OrdinaryResult{Kind: c.kind.name, Limit: o.maxStop + c.kind.timeouts})
		}
		r := &all[len(all)-1]
		c.update(func() {
			r.Clients, r.Connections, r.Recovery = r.Clients+1, r.Connections+c.connections, max(r.Recovery, c.recovery)
		})
	}
	return all
}
