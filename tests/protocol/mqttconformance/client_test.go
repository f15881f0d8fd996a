//go:build full

package mqttconformance

import (
	"errors"
	"fmt"
	"io"
	"net"
	"reflect"
	"slices"

	"github.com/gorilla/websocket"

	"trine/internal/protocol/rabbitmq/mqtt/wire"
)

// client is one connection. It sends only what a scenario says, and checks the rules that apply to every packet.
type client struct {
	name      string
	conn      net.Conn
	webSocket *websocket.Conn // nil for TCP
	inbox     []received
	closed    bool // by the server

	limits  wire.Properties // from CONNECT
	aliases map[uint16]string
	input   []byte
}

// event is what a client's goroutine has read. It has no data after the end of the connection.
type event struct {
	client *client
	data   []byte
	err    error // a violation of the protocol
}

func (c *client) read(events chan<- event, done <-chan struct{}) {
	for {
		e := event{client: c}
		var err error
		if c.webSocket == nil {
			e.data = make([]byte, 8192)
			var n int
			n, err = c.conn.Read(e.data)
			e.data = e.data[:n]
		} else {
			var kind int
			if kind, e.data, err = c.webSocket.ReadMessage(); err == nil && kind != websocket.BinaryMessage {
				e.err = errors.New("received a text frame")
			}
		}
		select {
		case events <- e:
		case <-done:
			return
		}
		if err != nil {
			return
		}
	}
}

func (c *client) write(b []byte) error {
	if c.webSocket != nil {
		return c.webSocket.WriteMessage(websocket.BinaryMessage, b)
	}
	_, err := c.conn.Write(b)
	return err
}

// receive moves the complete packets from the input to the inbox.
func (c *client) receive(v wire.Version, data []byte) error {
	if c.closed = len(data) == 0; c.closed && len(c.input) > 0 {
		return io.ErrUnexpectedEOF
	}
	c.input = append(c.input, data...)
	for {
		h, err := wire.ParseHeader(v, c.input)
		if errors.Is(err, wire.ErrIncomplete) || err == nil && len(c.input) < h.PacketSize() {
			return nil
		} else if err != nil {
			return err
		}
		p, err := c.decode(v, h, c.input[h.Size:h.PacketSize()])
		if err != nil {
			return fmt.Errorf("%w: %.100x", err, c.input)
		}
		c.inbox, c.input = append(c.inbox, p), c.input[h.PacketSize():]
	}
}

func (c *client) decode(v wire.Version, h wire.Header, body []byte) (p received, err error) {
	p = received{h.Type.String(), map[string]string{}}
	if h.Type == wire.TypePingresp {
		return p, nil
	}
	if h.Type == wire.TypeConnack && len(body) == 2 && body[1] == 1 {
		v = wire.V311 // This is the answer to an unknown protocol level.
	}
	packet := newPacket(h.Type)
	switch packet := packet.(type) {
	case *wire.Publish:
		err = errors.Join(packet.DecodeFromServer(v, h.Flags, body), c.resolveAlias(packet))
	case *wire.Ack:
		err = packet.Decode(v, h.Type, body)
	case interface {
		Decode(wire.Version, []byte) error
	}:
		err = packet.Decode(v, body)
	default:
		err = fmt.Errorf("unexpected %v", h.Type)
	}
	p.addFields(reflect.ValueOf(packet).Elem())
	explained := p.fields["ReasonString"] != "" || p.fields["User"] != ""
	mayExplain := slices.Contains([]wire.Type{wire.TypePublish, wire.TypeConnack, wire.TypeDisconnect}, h.Type)
	switch {
	case h.PacketSize() > int(c.limits.MaximumPacketSize.Or(wire.MaxBodySize)):
		err = fmt.Errorf("%v exceeds the client's Maximum Packet Size", p)
	case explained && !mayExplain && !c.limits.RequestProblemInfo.Or(true):
		err = fmt.Errorf("%v has problem information that the client declined", p)
	}
	return p, err
}

func (c *client) resolveAlias(p *wire.Publish) error {
	alias := p.Properties.TopicAlias
	switch {
	case !alias.Present:
		return nil
	case alias.Value > c.limits.TopicAliasMaximum.Value:
		return fmt.Errorf("topic alias %d exceeds the client's maximum", alias.Value)
	case p.Topic != "":
		c.aliases[alias.Value] = p.Topic
	case c.aliases[alias.Value] == "":
		return fmt.Errorf("topic alias %d is not defined", alias.Value)
	}
	p.Topic, p.Properties.TopicAlias = c.aliases[alias.Value], wire.Optional[uint16]{}
	return nil
}
