//go:build full

package mqttconformance

import (
	"flag"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorilla/websocket"

	"trine/internal/launch"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
)

var patience = flag.Duration("patience", time.Minute, "time limit for each expected packet")

// server is the broker under test. It has the user guest with all permissions, and the user limited, who may use only
// the topics below allowed/. Their passwords are their names.
type server struct {
	name  string // as in the conditions of steps
	hosts []string
}

// runAll runs each scenario with each of its versions. Most of their time is spent waiting, so more of them run at
// once than t.Parallel would allow.
func (s server) runAll(t *testing.T) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, 24)
	scenarios := loadScenarios(t)
	for _, alone := range []bool{true, false} {
		for i, sc := range scenarios {
			if sc.alone != alone || sc.trineOnly && s.name != "trine" {
				continue
			}
			for v := range sc.statements {
				slots <- struct{}{}
				wg.Go(func() {
					defer func() { <-slots }()
					t.Run(sc.name+"/"+v.String(), func(t *testing.T) {
						r := &run{t: t, server: s, version: v, prefix: fmt.Sprintf("s%dv%d", i, v), dialed: i + int(v),
							clients: map[string]*client{}, variables: map[string]string{}, events: make(chan event)}
						r.play(sc)
					})
				})
				if alone {
					wg.Wait()
				}
			}
		}
	}
	wg.Wait()
}

// run is the state of a scenario with one version.
type run struct {
	t         testing.TB
	server    server
	version   wire.Version
	prefix    string // replaces ~
	step      step
	dialed    int // selects the next host
	clients   map[string]*client
	variables map[string]string
	events    chan event
	marked    time.Time
}

func (r *run) play(sc *scenario) {
	facts := []string{r.server.name, r.version.String(), r.version.String()[:1]}
	for _, r.step = range sc.steps {
		if !slices.ContainsFunc(r.step.conditions, func(c string) bool { return !slices.Contains(facts, c) }) {
			r.perform(r.step.words)
		}
	}
	r.step.words = []string{"at the end"}
	r.quiet()
}

func (r *run) fatalf(format string, args ...any) {
	var inboxes strings.Builder
	for _, c := range r.clients {
		if len(c.inbox) > 0 || c.closed {
			fmt.Fprintf(&inboxes, "\nclient %s (closed: %t) has received %v", c.name, c.closed, c.inbox)
		}
	}
	r.t.Fatalf("%s: %s: %s%s", r.step.position, strings.Join(r.step.words, " "), fmt.Sprintf(format, args...), &inboxes)
}

func (r *run) check(err error) {
	if err != nil {
		r.fatalf("%v", err)
	}
}

// dial opens a connection for a client. It uses WebSocket if there are subprotocols to offer.
func (r *run) dial(name string, subprotocols ...string) *client {
	if r.clients[name] != nil {
		r.fatalf("client %s is already connected", name)
	}
	r.dialed++
	host := r.server.hosts[r.dialed%len(r.server.hosts)]
	c := &client{name: name, aliases: map[uint16]string{}}
	var err error
	if subprotocols == nil {
		c.conn, err = net.Dial("tcp", launch.Address(host, "mqtt"))
		r.check(err)
	} else {
		dialer := websocket.Dialer{Subprotocols: subprotocols, HandshakeTimeout: *patience}
		c.webSocket, _, err = dialer.Dial("ws://"+launch.Address(host, "web-mqtt")+"/ws", nil)
		r.check(err)
		c.conn = c.webSocket.NetConn()
	}
	r.t.Cleanup(func() { c.conn.Close() })
	r.clients[name] = c
	go c.read(r.events, r.t.Context().Done())
	return c
}

// await reads from all connections until done returns true, and reports whether it did so within the time limit.
func (r *run) await(limit time.Duration, done func() bool) bool {
	for timeout := time.After(limit); !done(); {
		select {
		case e := <-r.events:
			r.check(e.err)
			r.check(e.client.receive(r.version, e.data))
		case <-timeout:
			return false
		}
	}
	return true
}

// take waits until one of the clients has a packet that is selected, and removes it from the inbox.
func (r *run) take(clients []*client, selected func(received) bool) (from *client, p received) {
	r.await(*patience, func() bool {
		for _, c := range clients {
			if i := slices.IndexFunc(c.inbox, selected); i >= 0 {
				from, p = c, c.inbox[i]
				c.inbox = slices.Delete(c.inbox, i, i+1)
				return true
			}
		}
		return clients[0].closed
	})
	if from == nil {
		r.fatalf("the expected packet did not arrive")
	}
	return from, p
}

// expect takes the next packet, which must match the words. The standards order messages only within a topic, and not
// in relation to other packets, so a PUBLISH is the next one of its topic, and any other packet can overtake it.
func (r *run) expect(clients []*client, words ...string) (*client, received) {
	want := r.fields(words[0], words[1:])
	c, p := r.take(clients, func(p received) bool {
		if words[0] == "PUBLISH" {
			return p.packetType == "PUBLISH" && p.fields["Topic"] == want[0].value
		}
		return p.packetType != "PUBLISH"
	})
	if p.packetType != words[0] || !r.matches(p, want) {
		r.fatalf("got %v, want %s", p, strings.Join(words, " "))
	}
	return c, p
}

// quiet checks that all clients are still connected, and have received nothing unexpected. A slow machine can make it
// miss a packet, but cannot make it fail.
func (r *run) quiet() {
	r.await(150*time.Millisecond, func() bool { return len(r.clients) == 0 })
	for _, c := range r.clients {
		r.send(c, "PINGREQ")
		r.expect([]*client{c}, "PINGRESP")
		if len(c.inbox) > 0 {
			r.fatalf("client %s has received an unexpected packet", c.name)
		}
	}
}
