package amqp10

import (
	"math"
	"strings"

	"trine/internal/core"
	"trine/internal/front/events"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/amqp10/wire"
	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/model/login"
	"trine/internal/protocol/rabbitmq/topology"
	amqpwire "trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth/oauth"
)

// idleTimeoutMin is the shortest idle-time-out that a client may request, in milliseconds.
const idleTimeoutMin = 1000

// handshakeFrameMax returns the size of the largest frame before the connection is open.
func handshakeFrameMax(b *model.Broker) int {
	const size = 8 << 10
	if b.Gate().OAuth() != nil {
		return size + oauth.TokenBytesMax
	}
	return size
}

// onHeader answers a protocol header with the one that is expected at this point.
func (c *conn) onHeader(header []byte) {
	expected, problem := wire.SASLHeader, "AMQP 1.0 requires SASL; configure a username and a password in the client"
	if c.state == awaitingAMQPHeader {
		expected, problem = wire.AMQPHeader, "unsupported protocol header after SASL; expected AMQP 1.0"
	}
	out := c.wire.Out()
	out.B = append(out.B, expected...)
	if string(header) != expected {
		socket.Refuse(c.wire, events.Refusal{User: c.User(), Asked: "connection", Text: problem})
		c.disconnect(wire.Errorf(wire.NotAllowed, "%s", problem))
		return
	}
	if c.state++; c.state == awaitingSASLInit {
		c.sendSASL(&wire.SASLMechanisms{Mechanisms: strings.Fields(c.Auth.Mechanisms())})
	}
}

func (c *conn) sendSASL(p wire.Performative) {
	out := c.wire.Out()
	out.B = wire.AppendFrame(out.B, wire.FrameSASL, 0, p)
}

func (c *conn) onHandshake(fields encoding.Value) *wire.Error {
	switch kind := fields.Descriptor(); {
	case c.state == awaitingSASLInit && kind == encoding.SASLInit:
		return c.onSASLInit(fields)
	case c.state == awaitingOpen && kind == encoding.Open:
		return c.onOpen(fields)
	default:
		return wire.Errorf(wire.IllegalState, "unexpected performative 0x%x during the handshake", uint64(kind))
	}
}

// handshakeStep starts a step that may finish later. If it does, the frames that have arrived meanwhile are processed.
func (c *conn) handshakeStep(start func(done func(error)), then func(error)) {
	returned := false
	start(func(err error) {
		then(err)
		if returned {
			c.Flow.HoldInput(false)
			c.process(nil)
		}
	})
	returned = true
}

func (c *conn) onSASLInit(fields encoding.Value) *wire.Error {
	var init wire.SASLInit
	if err := init.Parse(fields); err != nil {
		return err
	}
	c.handshakeStep(func(done func(error)) { c.Auth.Login(init.Mechanism, init.Response, done) }, func(err error) {
		switch {
		case err == nil:
			c.sendSASL(&wire.SASLOutcome{Code: wire.SASLOK})
			c.state = awaitingAMQPHeader
		case login.IsRetriable(model.AsReply(err)):
			c.refuse(convertError(err), login.Delay)
		case model.AsReply(err).Code == amqpwire.AccessRefused: // Login has recorded the reason
			c.sendSASL(&wire.SASLOutcome{Code: wire.SASLAuth})
			c.refuse(convertError(err), login.Delay)
		default:
			c.sendSASL(&wire.SASLOutcome{Code: wire.SASLAuth})
			c.fail(convertError(err))
		}
	})
	return nil
}

// refuse disconnects a client whose connection is not open yet. A delay slows down password guessing.
//
// Like RabbitMQ, it sends no frame, so that the client retries. A close would have to follow an open, which go-amqp and
// RabbitMQ's Java client treat as success. The Java client also gives up after any failed SASL outcome, even sys-temp.
func (c *conn) refuse(err *wire.Error, delay core.Time) {
	c.state = ended
	c.Close(nil)
	c.disconnectAfter(delay, err)
}

func (c *conn) onOpen(fields encoding.Value) *wire.Error {
	var open wire.Open
	if err := open.Parse(fields); err != nil {
		return err
	}
	if open.MaxFrameSize < wire.MinMaxFrameSize {
		return wire.Errorf(wire.FrameSizeTooSmall, "max_frame_size (%d) < minimum maximum frame size (%d)",
			open.MaxFrameSize, wire.MinMaxFrameSize)
	}
	if open.IdleTimeout != 0 && open.IdleTimeout < idleTimeoutMin {
		return wire.Errorf(wire.NotAllowed, "idle-time-out (%d ms) < minimum idle-time-out (%d ms)",
			open.IdleTimeout, idleTimeoutMin)
	}
	c.ContainerID, c.Properties = open.ContainerID, clientProperties(open.Properties)
	c.peerFrameMax = int(min(open.MaxFrameSize, math.MaxInt32))
	c.channelMax = min(open.ChannelMax, uint16(c.Limits.SessionMax-1))
	c.idleTimeout = core.Time(c.Limits.Heartbeat) * core.Second
	c.keepAlive = core.Time(open.IdleTimeout) * core.Millisecond / 2
	vhost, named := strings.CutPrefix(open.Hostname, "vhost:")
	if !named {
		vhost = c.Broker().DefaultVHost()
	}
	c.handshakeStep(func(done func(error)) { c.OpenVHost(vhost, done) }, func(err error) {
		if err != nil {
			c.fail(convertError(err))
			return
		}
		c.state, c.frameMax = opened, c.Broker().FrameMax()
		c.send(0, c.serverOpen())
		c.lastSent, c.lastReceived = c.now.Mono, c.now.Mono
		if next := c.checkHeartbeats(c.now.Mono); next != 0 {
			c.wire.TickAt(next)
		}
	})
	return nil
}

func (c *conn) serverOpen() *wire.Open {
	b := c.Broker()
	properties := []any{"node", topology.NodeName(b.Core().Self().Node)}
	for _, p := range b.ServerProperties(model.AMQP10) {
		properties = append(properties, p.Name, p.Value)
	}
	return &wire.Open{
		ContainerID:         b.UniqueName(),
		MaxFrameSize:        uint32(b.FrameMax()),
		ChannelMax:          c.channelMax,
		IdleTimeout:         uint32(c.idleTimeout / core.Millisecond / 2), // half of the actual limit, as in section 2.4.5
		OfferedCapabilities: []string{"LINK_PAIR_V1_0", "ANONYMOUS-RELAY"},
		Properties:          wire.Fields(properties...),
	}
}

// clientProperties converts the properties of a client's open for listings. It keeps texts, integers and booleans.
func clientProperties(properties encoding.Value) (t amqpwire.Table) {
	for key, v := range properties.Pairs {
		name, ok := key.Text()
		if !ok || len(name) > amqpwire.ShortMax {
			continue
		}
		if text, ok := v.Text(); ok {
			t = t.PutString(string(name), string(text))
		} else if n, ok := v.Int(); ok {
			t = t.PutInt(string(name), n)
		} else if b, ok := v.Bool(); ok {
			t = t.PutBool(string(name), b)
		}
	}
	return t
}
