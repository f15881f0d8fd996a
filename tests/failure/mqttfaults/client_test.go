//go:build full

package mqttfaults

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"trine/internal/drill/mqttclient"
)

const (
	silenceMax = 1500 * time.Millisecond // after which a client leaves its node
	connectMax = 15 * time.Second
	retryPause = 100 * time.Millisecond
)

// client is a session that reconnects to another node whenever its connection fails.
type client struct {
	mqttclient.Session
	cluster *cluster
	home    int // the node that it prefers
	stride  int // from one node that it tries to the next

	filter string // subscribed once, or on every connection of a clean session
	qos    byte
	once   bool // it does not return after it has been connected

	beforeConnect func(attempt int)
	afterConnect  func()

	mu   sync.Mutex
	link link
}

// link describes a client's latest connection.
type link struct {
	conn           *mqttclient.Conn
	node, attempt  int
	since          time.Time
	longestOffline time.Duration // between any two connections; the broker has counted less
	err            error         // of the latest failure
}

func (l link) up() bool { return l.conn != nil && !l.conn.Closed() }

// newClient returns a persistent session. Its number selects its nodes.
func (c *cluster) newClient(name string, number int) *client {
	return &client{cluster: c, home: 1 + number%size, stride: 1 + number/size%2,
		Session: mqttclient.Session{ID: fmt.Sprint(name, "-", number), Expiry: time.Hour, Timeout: silenceMax}}
}

func (cl *client) current() link {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	return cl.link
}

// start runs clients until the test ends, and waits until all are connected and subscribed.
func (c *cluster) start(clients ...*client) {
	c.t.Helper()
	var running sync.WaitGroup
	c.t.Cleanup(running.Wait)
	for some := range slices.Chunk(clients, 500) {
		for _, cl := range some {
			running.Go(func() { cl.run(c.t.Context()) })
		}
		c.await("the first connections", func() error {
			return forAll(some, func(cl *client) error {
				if l := cl.current(); l.conn == nil {
					return fmt.Errorf("%s has not connected: %v", cl.ID, l.err)
				}
				return nil
			})
		})
	}
}

func (cl *client) run(ctx context.Context) {
	for node, attempt := cl.home, 1; ctx.Err() == nil; attempt++ {
		if node == int(cl.cluster.down.Load()) {
			node = cl.next(node)
		}
		conn, err := cl.connect(ctx, node, attempt)
		if err == nil {
			if cl.afterConnect != nil {
				cl.afterConnect()
			}
			err = conn.Wait(ctx)
			if conn.Close(); cl.once {
				return
			}
			node = cl.home
		} else {
			time.Sleep(retryPause)
			if !cl.once {
				node = cl.next(node)
			}
		}
		cl.mu.Lock()
		cl.link.err = err
		cl.mu.Unlock()
	}
}

func (cl *client) next(node int) int { return 1 + (node-1+cl.stride)%size }

func (cl *client) connect(ctx context.Context, node, attempt int) (*mqttclient.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, connectMax)
	defer cancel()
	if cl.beforeConnect != nil {
		cl.beforeConnect(attempt)
	}
	conn, err := cl.Connect(ctx, cl.cluster.address(node))
	if err != nil {
		return nil, err
	}
	previous := cl.current()
	if cl.filter != "" && (previous.conn == nil || cl.Expiry == 0) {
		if err := conn.Subscribe(ctx, cl.filter, cl.qos); err != nil {
			conn.Close()
			return nil, err
		}
	}
	l := link{conn: conn, node: node, attempt: attempt, since: time.Now(), err: previous.err}
	if previous.conn != nil {
		l.longestOffline = max(previous.longestOffline, l.since.Sub(previous.conn.LastAlive()))
	}
	cl.mu.Lock()
	defer cl.mu.Unlock()
	cl.link = l
	return conn, nil
}

// sendHome closes the connections to other nodes without a DISCONNECT, and waits until these clients have reconnected.
func (c *cluster) sendHome(clients []*client) {
	c.t.Helper()
	for _, cl := range clients {
		if l := cl.current(); l.node != cl.home {
			l.conn.Close()
		}
	}
	c.await("the clients to reconnect", func() error { return forAll(clients, (*client).checkConnected) })
}

func (cl *client) checkConnected() error {
	if l := cl.current(); !l.up() || l.node == int(cl.cluster.down.Load()) {
		return fmt.Errorf("%s is not connected to a healthy node; its last node was %d: %v", cl.ID, l.node, l.err)
	}
	return nil
}

// checkSettled returns an error if the session was ever lost, or if an exchange of packets is not complete.
func (cl *client) checkSettled() error {
	if s := cl.State(); s != (mqttclient.State{}) {
		return fmt.Errorf("%s on node %d has the state %+v", cl.ID, cl.current().node, s)
	}
	return nil
}

// affected returns the clients that are connected to a node that a fault will break.
func affected(clients []*client, f fault) []*client {
	return slices.DeleteFunc(slices.Clone(clients), func(cl *client) bool {
		l := cl.current()
		return !l.up() || !f.affects(l.node)
	})
}

// awaitReturn waits until clients have connected after a given time, and returns how long each has taken.
func (c *cluster) awaitReturn(clients []*client, after time.Time) durations {
	c.t.Helper()
	took := map[*client]time.Duration{}
	c.await("the clients to reconnect", func() error {
		return forAll(clients, func(cl *client) error {
			if _, returned := took[cl]; returned {
				return nil
			}
			l := cl.current()
			if l.since.Before(after) {
				return fmt.Errorf("%s has not reconnected since it was on node %d: %v", cl.ID, l.node, l.err)
			}
			took[cl] = l.since.Sub(after)
			return nil
		})
	})
	var all durations
	for _, d := range took {
		all = append(all, d)
	}
	return all
}

// forAll returns the first few errors of try. It stops there, so that polling takes little CPU time from the nodes.
func forAll[T any](items []T, try func(T) error) error {
	const shown = 5
	var errs []error
	for i, item := range items {
		if err := try(item); err != nil {
			if errs = append(errs, err); len(errs) == shown {
				return fmt.Errorf("%w\n(checked %d of %d)", errors.Join(errs...), i+1, len(items))
			}
		}
	}
	return errors.Join(errs...)
}

type durations []time.Duration

func (ds durations) String() string {
	if len(ds) == 0 {
		return "none"
	}
	ds = slices.Sorted(slices.Values(ds))
	at := func(percent int) time.Duration { return ds[(len(ds)-1)*percent/100].Round(time.Millisecond) }
	return fmt.Sprintf("%d with median %v, p99 %v, maximum %v", len(ds), at(50), at(99), at(100))
}
