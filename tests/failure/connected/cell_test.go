//go:build full

package connected

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"trine/tests/migration/standby/site"
	"trine/tests/support/matrix"
	"trine/tests/support/nodes"
)

// The side of a cell says which of its nodes is disturbed.
const clientSide, leaderSide = "client", "leader"

var sides = []string{clientSide, leaderSide}

// prefix begins the name of every queue, topic and group of a side.
func prefix(side string) string { return side + "side-" }

// clock is the format of times in the test's log. The nodes' logs have the same precision.
const clock = "15:04:05.000"

// cell is one side of a row in one column.
type cell struct {
	*matrix.Cell
	run    *run
	name   string // for the row's queue, topic or group; further objects add a suffix
	client int    // the node to which the row's client connects first
	leader int    // the node that leads or stores the row's queue or topic

	mu    sync.Mutex
	notes []string
}

func (r *run) newCell(base *matrix.Cell, row row, side string) *cell {
	c := &cell{Cell: base, run: r, name: prefix(side) + row.name, client: r.disturbed, leader: r.healthy}
	if side == leaderSide {
		c.client, c.leader = c.leader, c.client
	}
	return c
}

func (c *cell) test(row row) {
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.Failed() || os.Getenv("CONNECTED_VERBOSE") != "" {
			c.Logf("the client uses node %d, and the leader is node %d\n%s", c.client, c.leader, strings.Join(c.notes, "\n"))
		}
	}()
	row.test(c)
}

// Enter waits until a phase begins.
func (c *cell) Enter(p matrix.Phase) {
	c.note("waiting for phase %d", p)
	c.Cell.Enter(p)
}

// note records an event for the report of a failure, unless it repeats a recent one. Any goroutine may call it.
func (c *cell) note(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, earlier := range c.notes[max(0, len(c.notes)-4):] {
		if earlier[len(clock)+1:] == text {
			return
		}
	}
	c.notes = append(c.notes, time.Now().Format(clock)+" "+text)
}

// sleep reports whether the cell is still running after a pause.
func (c *cell) sleep(d time.Duration) bool {
	select {
	case <-c.Context().Done():
		return false
	case <-time.After(d):
		return true
	}
}

// eventually repeats a step of the setup until it succeeds.
func (c *cell) eventually(try func() error) {
	c.Helper()
	site.Eventually(c.T, try)
}

// put creates or changes an object through the management API of a healthy node.
func (c *cell) put(path string, body any) {
	c.Helper()
	c.eventually(func() error { return c.run.api(c.run.healthy, "PUT", path, body, nil) })
}

// object is the body of a request to the management API.
type object = map[string]any

// application is a client that recovers only when its connection closes.
type application struct {
	connections, closed atomic.Int32
	disrupted           atomic.Int32 // the connections that have closed since the disturbance began
}

func (c *cell) countClosed(app *application) {
	if app.closed.Add(1); c.run.begun.Load() {
		app.disrupted.Add(1)
	}
}

// keepConnected calls connect, and again with the next node whenever that fails or the connection closes. connect
// creates everything that the application needs, and returns a function that waits until the connection has closed.
func (c *cell) keepConnected(role string, node int, connect func(node int) (wait func() error, err error)) *application {
	c.Helper()
	app := &application{}
	go func() {
		for ok := true; ok; ok = c.sleep(500 * time.Millisecond) {
			wait, err := connect(node)
			if err == nil {
				app.connections.Add(1)
				c.note("%s is connected to node %d", role, node)
				err = wait()
				c.countClosed(app)
			}
			c.note("%s on node %d: %v", role, node, err)
			if app.connections.Load() > 0 {
				node = next(node)
			}
		}
	}()
	c.awaitConnection(role, app)
	return app
}

func (c *cell) awaitConnection(role string, app *application) {
	c.Helper()
	nodes.Poller{Timeout: c.Patience, Interval: 20 * time.Millisecond}.Until(c, role+" is connected", func() bool { return app.connections.Load() > 0 })
}

// reconnected reports whether the application has left its first connection.
func (app *application) reconnected() bool { return app.closed.Load() > 0 }

// expectFirstConnections checks that a gentle disturbance has closed no connection.
func (c *cell) expectFirstConnections(apps ...*application) {
	c.Helper()
	for _, app := range apps {
		if c.run.column.gentle {
			c.Expect("closed connections", app.disrupted.Load(), "0")
		}
	}
}

// list collects what a client receives. It is safe for concurrent use.
type list struct {
	mu    sync.Mutex
	items []string
}

func (l *list) add(item string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.items = append(l.items, item)
}

func (l *list) all() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.items)
}
