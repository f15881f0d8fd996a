package mqtt

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"testing/synctest"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/mqtt/session"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
	"trine/internal/protocol/rabbitmq/topology"
)

// scripted is a client that sends only the packets that a test asks for. It describes those that it receives as text,
// such as "PUBREC 7" or "PUBLISH payload QoS 1 dup retain".
type scripted struct {
	*memoryConn
	n       *laggingNode
	version wire.Version
	in      *bufio.Reader
	last    uint16 // the packet ID of the last packet that had one
}

type connectOption func(*wire.Connect)

func v311(p *wire.Connect) { p.Version, p.Properties = wire.V311, wire.Properties{} }

func cleanSession(p *wire.Connect) {
	p.CleanStart, p.Properties.SessionExpiry = true, wire.Optional[uint32]{}
}

func receiveMaximum(n uint16) connectOption {
	return func(p *wire.Connect) { p.Properties.ReceiveMaximum = wire.Some(n) }
}

func retainedWill(topic, payload string) connectOption {
	return func(p *wire.Connect) {
		p.Will = &wire.Will{Topic: topic, Payload: []byte(payload), QoS: 1, Retain: true}
	}
}

// open connects with MQTT 5.0 and a persistent session, unless the options change that.
func (n *laggingNode) open(id string, options ...connectOption) *scripted {
	n.t.Helper()
	return n.sendConnect(id, options...).want("CONNACK")
}

func (n *laggingNode) sendConnect(id string, options ...connectOption) *scripted {
	p := &wire.Connect{Version: wire.V5, ClientID: id, Username: wire.Some("guest"), Password: wire.Some([]byte("guest"))}
	p.Properties.SessionExpiry = wire.Some[uint32](3600)
	for _, option := range options {
		option(p)
	}
	conn := n.dial()
	conn.send(p.Append(nil))
	return &scripted{memoryConn: conn, n: n, version: p.Version, in: bufio.NewReader(conn)}
}

func (c *scripted) write(p packet) *scripted {
	c.send(p.Append(c.version, nil))
	return c
}

// read describes the next packet, or returns "EOF".
func (c *scripted) read() string {
	c.n.t.Helper()
	defer synctest.Wait()
	var b []byte
	h, err := wire.Header{}, wire.ErrIncomplete
	for ; err == wire.ErrIncomplete; h, err = parseServerHeader(b) {
		next, readErr := c.in.ReadByte()
		if readErr == os.ErrDeadlineExceeded {
			return "nothing"
		} else if readErr != nil {
			return "EOF"
		}
		b = append(b, next)
	}
	body := make([]byte, h.BodySize)
	_, err = io.ReadFull(c.in, body)
	c.n.must(err)
	return c.describe(h, body)
}

func parseServerHeader(b []byte) (h wire.Header, err error) {
	if len(b) < 2 || b[len(b)-1] >= 0x80 {
		return h, wire.ErrIncomplete
	}
	for i, digit := range b[1:] {
		h.BodySize |= int(digit&0x7f) << (7 * i)
	}
	h.Type, h.Flags = wire.Type(b[0]>>4), b[0]&15
	return h, nil
}

func (c *scripted) describe(h wire.Header, body []byte) string {
	text, reason := h.Type.String(), wire.Success
	switch h.Type {
	case wire.TypePublish:
		var p wire.Publish
		c.n.must(p.DecodeFromServer(c.version, h.Flags, body))
		c.last = p.PacketID
		return fmt.Sprintf("PUBLISH %s QoS %d", p.Payload, p.QoS) + strings.Repeat(" dup", count(p.Dup)) + strings.Repeat(" retain", count(p.Retain))
	case wire.TypePuback, wire.TypePubrec, wire.TypePubrel, wire.TypePubcomp:
		var p wire.Ack
		c.n.must(p.Decode(c.version, h.Type, body))
		c.last, reason, text = p.PacketID, p.Reason, fmt.Sprint(text, " ", p.PacketID)
	case wire.TypeConnack:
		reason = wire.Reason(body[1])
	case wire.TypeDisconnect:
		reason = wire.Reason(body[0])
	}
	if reason.Failed() && reason != wire.PacketIDNotFound {
		text += fmt.Sprintf(" %#x", uint8(reason))
	}
	return text
}

func (c *scripted) want(packets ...string) *scripted {
	c.n.t.Helper()
	for _, want := range packets {
		if got := c.read(); got != want {
			c.n.t.Fatalf("got %q, want %q", got, want)
		}
	}
	return c
}

// ping fails if another packet arrives before PINGRESP.
func (c *scripted) ping() *scripted {
	c.n.t.Helper()
	c.send(wire.AppendPingreq(nil))
	return c.want("PINGRESP")
}

func (c *scripted) subscribe(filter string, qos uint8) *scripted {
	c.n.t.Helper()
	return c.write(&wire.Subscribe{PacketID: 1, Subscriptions: []wire.Subscription{{Filter: filter, QoS: qos}}}).want("SUBACK")
}

func (c *scripted) ack(t wire.Type, packetID uint16) *scripted {
	c.n.t.Helper()
	return c.write(&wire.Ack{Type: t, PacketID: packetID})
}

// publish sends messages with QoS 1, and waits for each PUBACK.
func (c *scripted) publish(topic string, retain bool, payloads ...string) *scripted {
	c.n.t.Helper()
	for _, payload := range payloads {
		c.write(&wire.Publish{Topic: topic, Payload: []byte(payload), QoS: 1, PacketID: 1000, Retain: retain}).want("PUBACK 1000")
	}
	return c
}

// publish2 sends a packet with QoS 2 to the topic "orders".
func (c *scripted) publish2(packetID uint16, payload string, dup bool) *scripted {
	c.n.t.Helper()
	return c.write(&wire.Publish{Topic: "orders", Payload: []byte(payload), QoS: 2, PacketID: packetID, Dup: dup})
}

// complete finishes the exchange of publish2.
func (c *scripted) complete(packetID uint16) *scripted {
	c.n.t.Helper()
	return c.want(fmt.Sprint("PUBREC ", packetID)).ack(wire.TypePubrel, packetID).want(fmt.Sprint("PUBCOMP ", packetID))
}

// receive expects and acknowledges messages with QoS 1.
func (c *scripted) receive(payloads ...string) *scripted {
	c.n.t.Helper()
	for _, payload := range payloads {
		c.want("PUBLISH " + payload + " QoS 1")
		c.ack(wire.TypePuback, c.last)
	}
	return c
}

// receive2 expects messages with QoS 2, and completes their exchanges. The client needs a Receive Maximum of 1.
func (c *scripted) receive2(payloads ...string) *scripted {
	c.n.t.Helper()
	for _, payload := range payloads {
		c.want("PUBLISH " + payload + " QoS 2").release()
	}
	return c
}

// release completes the exchange of the last message.
func (c *scripted) release() *scripted {
	c.n.t.Helper()
	id := c.last
	return c.ack(wire.TypePubrec, id).want(fmt.Sprint("PUBREL ", id)).ack(wire.TypePubcomp, id)
}

// drop closes the connection without DISCONNECT, and waits until the server has released it.
func (c *scripted) drop() {
	c.n.t.Helper()
	c.Close()
	c.n.eventually("the end of the connection", func() bool { return c.server() == nil })
}

// server returns the server's side of the connection, or nil.
func (c *scripted) server() *conn {
	for _, other := range c.n.server.connections() {
		if other == c.peer {
			return other
		}
	}
	return nil
}

// failNode ends all connections as a crash would: they cannot update their sessions.
func (n *laggingNode) failNode() {
	n.t.Helper()
	synctest.Wait()
	n.server.withdrawNode(n.t.Context())
	n.eventually("the end of all connections", func() bool { return len(n.server.connections()) == 0 })
}

// setPolicy applies a policy to the queue that a client will create.
func (n *laggingNode) setPolicy(clientID, definition string) {
	n.t.Helper()
	p := topology.Policy{VHost: "/", Name: clientID, Pattern: "^" + queueName(clientID) + "$", ApplyTo: "queues"}
	n.must(json.Unmarshal([]byte(definition), &p.Definition))
	n.must(front.AwaitUpdate(n.t.Context(), n.Cluster(), func(tx *front.Tx) error { return topology.SetPolicy(n.Cluster(), tx, p) }))
}

// failAppends makes the streams with a text in their name reject writes, until repair is called.
func (n *laggingNode) failAppends(text string, kind core.Kind) (repair func()) {
	n.Fail(func(verb, name string) error {
		if verb == "append" && strings.Contains(name, text) {
			return core.Fail("append", kind, "rejected by the test")
		}
		return nil
	})
	repair = func() { n.Fail(nil) }
	n.t.Cleanup(repair)
	return repair
}

func (n *laggingNode) awaitOutbox(clientID string, want session.OutboxState) {
	n.t.Helper()
	n.eventually(fmt.Sprint("outbox state ", want), func() bool {
		a, err := n.server.askRegistry(n.t.Context(), &session.Request{Op: session.Inspect, Key: session.KeyOf("/", clientID)})
		return err == nil && a.Outbox == want
	})
}
