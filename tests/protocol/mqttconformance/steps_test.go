//go:build full

package mqttconformance

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/gorilla/websocket"

	"trine/internal/protocol/rabbitmq/mqtt/wire"
)

// perform runs one step. These steps have no client:
//
//	quiet                   no client has received anything unexpected
//	wait DURATION           lets time pass, for intervals of the protocol
//	mark, elapsed DURATION  at least so much time passes between the two steps
//	reject CODE PACKET      after CONNECT, the packet closes the connection; 5.0 reports the reason CODE
//	refuse CODE PACKET      as the first packet, it closes the connection, after a CONNACK unless CODE is -
//	retained TOPIC PAYLOAD  waits until new subscribers receive this retained message
func (r *run) perform(words []string) {
	switch args := words[1:]; words[0] {
	case "quiet":
		r.quiet()
	case "wait":
		r.await(r.duration(args[0]), func() bool { return false })
	case "mark":
		r.marked = time.Now()
	case "elapsed":
		if elapsed := time.Since(r.marked); elapsed < r.duration(args[0]) {
			r.fatalf("only %v have passed", elapsed)
		}
	case "reject":
		c := r.connect("z", nil)
		r.send(c, args[1:]...)
		r.closed(c, "DISCONNECT", args[0])
	case "refuse":
		c := r.dial("z")
		r.send(c, args[1:]...)
		r.closed(c, "CONNACK", args[0])
	case "retained":
		r.awaitRetained(args[0], args[1])
	default:
		r.performAs(words[0], args[0], args[1:])
	}
}

// performAs runs a step of a client. For receive, the name can list alternatives, as in a|b.
func (r *run) performAs(name, verb string, args []string) {
	switch verb {
	case "dial": // opens a connection without sending CONNECT
		r.dial(name)
		return
	case "websocket": // does the same with the given subprotocols, and expects the server to select mqtt
		if got := r.dial(name, args...).webSocket.Subprotocol(); got != "mqtt" {
			r.fatalf("the subprotocol is %q", got)
		}
		return
	case "connect": // sends CONNECT, and expects a CONNACK with the fields after "<"
		r.connect(name, args)
		return
	}
	var clients []*client
	for name := range strings.SplitSeq(name, "|") {
		if clients = append(clients, r.clients[name]); r.clients[name] == nil {
			r.fatalf("client %s is not connected", name)
		}
	}
	switch c := clients[0]; verb {
	case ">": // sends packets, which are separated by "&", in one write
		r.send(c, args...)
	case "<": // expects a packet
		r.expect(clients, args...)
	case "text": // sends a packet in a WebSocket text frame
		r.check(c.webSocket.WriteMessage(websocket.TextMessage, r.encode(args)))
	case "subscribe": // subscribes to one filter, and expects the requested QoS
		qos := r.packet(append([]string{"SUBSCRIBE", "1"}, args...)).(*wire.Subscribe).Subscriptions[0].QoS
		r.send(c, append([]string{"SUBSCRIBE", "900"}, args...)...)
		r.expect(clients, "SUBACK", "900", fmt.Sprintf("%02X", qos))
	case "unsubscribe":
		r.send(c, "UNSUBSCRIBE", "901", args[0])
		r.expect(clients, "UNSUBACK", "901", map[bool]string{true: "00", false: "-"}[r.version == wire.V5])
	case "publish": // sends a message, and completes its exchange
		r.publish(c, args)
	case "receive": // expects a message, and completes its exchange
		r.acknowledge(r.expect(clients, slices.Concat([]string{"PUBLISH"}, args, []string{"PacketID=?"})...))
	case "find": // is like receive, but in any order
		want := append(r.fields("PUBLISH", args), field{"PacketID", "?"})
		r.acknowledge(r.take(clients, func(p received) bool { return p.packetType == "PUBLISH" && r.matches(p, want) }))
	case "expiring": // starts the deliveries of two QoS 2 messages to itself: "expiring", for one second, and "marker"
		r.startExpiringDelivery(c, args[0])
	case "closed": // expects the server to close the connection, in 5.0 after a DISCONNECT unless the code is -
		r.closed(c, "DISCONNECT", args[0])
	case "refused": // expects the server to close the connection after a CONNACK
		r.closed(c, "CONNACK", args[0])
	case "disconnect": // sends DISCONNECT, and then continues like drop
		r.send(c, append([]string{"DISCONNECT"}, args...)...)
		r.drop(c)
	case "drop": // ends the connection, and waits until the server has noticed
		r.drop(c)
	default:
		r.fatalf("unknown verb %s", verb)
	}
}

func (r *run) duration(text string) time.Duration {
	d, err := time.ParseDuration(text)
	r.check(err)
	return d
}

// send sends packets. A CONNECT logs in as guest and has Clean Start, unless its fields say otherwise. Its word
// Persistent requests a session that is resumed and kept.
func (r *run) send(c *client, words ...string) {
	var b []byte
	for text := range strings.SplitSeq(strings.Join(words, " "), " & ") {
		if rest, ok := strings.CutPrefix(text, "CONNECT"); ok {
			text = fmt.Sprintf("CONNECT Version=%d ClientID=~%c CleanStart Username=guest Password=guest%s", r.version, c.name[0],
				strings.Replace(rest, " Persistent", " CleanStart=false SessionExpiry=3600", 1))
			c.limits = r.packet(strings.Fields(text)).(*wire.Connect).Properties
		}
		b = append(b, r.encode(strings.Fields(text))...)
	}
	r.check(c.write(b))
}

func (r *run) connect(name string, args []string) *client {
	c := r.clients[name]
	if c == nil {
		c = r.dial(name)
	}
	request, answer, _ := strings.Cut(strings.Join(args, " "), "<")
	if r.version == wire.V31 {
		answer = strings.Replace(answer, "SessionPresent", "", 1)
	}
	r.send(c, "CONNECT", request)
	r.expect([]*client{c}, strings.Fields("CONNACK "+answer)...)
	return c
}

func (r *run) publish(c *client, args []string) {
	words := append([]string{"PUBLISH", "PacketID=902"}, args...)
	r.send(c, words...)
	qos := r.packet(words).(*wire.Publish).QoS
	if qos == 0 {
		return
	}
	_, p := r.expect([]*client{c}, []string{1: "PUBACK", 2: "PUBREC"}[qos], "902", "?")
	if reason := cmp.Or(p.fields["Reason"], "00"); reason != "00" && reason != "10" {
		r.fatalf("got %v", p)
	}
	if qos == 2 {
		r.send(c, "PUBREL", "902")
		r.expect([]*client{c}, "PUBCOMP", "902")
	}
}

func (r *run) acknowledge(c *client, p received) {
	switch id := p.fields["PacketID"]; p.fields["QoS"] {
	case "1":
		r.send(c, "PUBACK", id)
	case "2":
		r.send(c, "PUBREC", id)
		r.expect([]*client{c}, "PUBREL", id)
		r.send(c, "PUBCOMP", id)
	}
}

// startExpiringDelivery tries again if the machine is so slow that the message expires before it is sent.
func (r *run) startExpiringDelivery(c *client, topic string) {
	for range 20 {
		r.publish(c, []string{topic, "expiring", "QoS=2", "MessageExpiry=1"})
		r.publish(c, []string{topic, "marker", "QoS=2"})
		_, p := r.expect([]*client{c}, "PUBLISH", topic, "?", "QoS=2", "PacketID=+", "MessageExpiry=?")
		if p.fields["Payload"] == "expiring" {
			r.variables["@expiring"] = p.fields["PacketID"]
			r.expect([]*client{c}, "PUBLISH", topic, "marker", "QoS=2", "PacketID=+")
			return
		}
		r.acknowledge(c, p)
	}
	r.fatalf("the message always expired before it was sent")
}

// closed waits for the end of a connection, and checks the packet that announces it. The standard makes that packet
// optional in 5.0, so another server's choice is only logged.
func (r *run) closed(c *client, packetType, code string) {
	if !r.await(*patience, func() bool { return c.closed }) {
		r.fatalf("the connection is still open")
	}
	if r.version != wire.V5 && code != "-" {
		if _, answered := wire.Reason(r.number(code, 16)).ConnackCode(); !answered || packetType == "DISCONNECT" {
			code = "-"
		}
	}
	got := "-"
	if len(c.inbox) == 1 && c.inbox[0].packetType == packetType && r.matches(c.inbox[0], []field{{"Reason", "+"}}) {
		got, c.inbox = c.inbox[0].fields["Reason"], nil
	}
	switch {
	case len(c.inbox) > 0:
		r.fatalf("unexpected packets before the end of the connection")
	case got != code && r.server.name != "trine" && (r.version == wire.V5 || code == "86"):
		r.t.Logf("%s: %s: the code is %s", r.step.position, strings.Join(r.step.words, " "), got)
	case got != code:
		r.fatalf("the code of the %s is %s, want %s", packetType, got, code)
	}
	delete(r.clients, c.name)
}

func (r *run) drop(c *client) {
	_ = c.conn.(*net.TCPConn).CloseWrite() // After DISCONNECT, the server may already have closed the connection.
	r.closed(c, "DISCONNECT", "-")
}

func (r *run) awaitRetained(topic, payload string) {
	want := append(r.fields("PUBLISH", []string{topic, payload}), field{"Retain", "true"})
	c := r.connect("z", nil)
	arrived := func() bool { return slices.ContainsFunc(c.inbox, func(p received) bool { return r.matches(p, want) }) }
	for deadline := time.Now().Add(*patience); !arrived(); r.await(200*time.Millisecond, arrived) {
		if time.Now().After(deadline) {
			r.fatalf("the message is not retained")
		}
		r.performAs("z", "subscribe", []string{topic})
	}
	c.conn.Close()
	delete(r.clients, c.name)
}
