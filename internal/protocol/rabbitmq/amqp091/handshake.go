package amqp091

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/model/login"
	"trine/internal/protocol/rabbitmq/wire"
)

// start proposes what is spoken here.
func (c *conn) start() {
	c.stage = awaitsStartOk
	var caps wire.Table
	for _, name := range []string{"publisher_confirms", "exchange_exchange_bindings", "basic.nack",
		"consumer_cancel_notify", "connection.blocked", "consumer_priorities",
		"authentication_failure_close", "per_consumer_qos", "direct_reply_to"} {
		caps = caps.PutBool(name, true)
	}
	props := wire.Table(nil).PutTable("capabilities", caps)
	for _, p := range c.f.ServerProperties(model.AMQP091) {
		props = props.PutString(p.Name, p.Value)
	}
	c.send(0, &wire.ConnectionStart{VersionMajor: 0, VersionMinor: 9, ServerProperties: props,
		Mechanisms: []byte(c.Auth.Mechanisms()), Locales: []byte("en_US")})
}

// startOk checks who the client is.
func (c *conn) startOk(m *wire.ConnectionStartOk) {
	if v, ok := m.ClientProperties.Get("capabilities"); ok {
		caps, _ := v.Table()
		c.clientCloses = caps.Bool("authentication_failure_close")
		c.clientCancel = caps.Bool("consumer_cancel_notify")
		c.clientBlock = caps.Bool("connection.blocked")
	}
	c.Properties = slices.Clone(m.ClientProperties)
	a, inProcess := c.w.Info().Local.(*InProcessAddr)
	c.MovesMessages, c.envelopes = inProcess, inProcess && a.Envelopes
	if inProcess && a.LoggedIn {
		c.migrating = a.Migrating
		c.Auth.LoginTrusted(m.Mechanism, a.User)
		c.loggedIn(nil)
		return
	}
	c.Auth.Login(m.Mechanism, m.Response, c.loggedIn)
}

// loggedIn continues the handshake with the result of the login.
func (c *conn) loggedIn(err error) {
	if err != nil {
		c.broken(model.AsReply(err))
		return
	}
	c.stage = awaitsTuneOk
	c.send(0, &wire.ConnectionTune{ChannelMax: uint16(c.Limits.ChannelMax),
		FrameMax: uint32(c.f.FrameMax()), Heartbeat: uint16(c.Limits.Heartbeat)})
}

// refuse ends a connection that was never open, after a delay. Who is not known yet is
// told nothing, but that his login is refused, if he understands that; who is known, that
// sizes cannot be agreed on; and then everything.
func (c *conn) refuse(e *wire.Error) {
	loginFailed := e.Code == wire.AccessRefused || login.IsRetriable(e)
	told := c.stage == awaitsOpen || c.stage == awaitsTuneOk && e.Code == wire.NotAllowed ||
		loginFailed && c.clientCloses || login.IsRetriable(e)
	c.stage = closing
	c.Close(nil)
	if !loginFailed {
		c.f.Log().Info("connection refused during handshake", "front", "amqp",
			"client", c.w.Info().Remote, "reply", e.Code, "text", e.Text)
		c.remember(e)
	}
	if told {
		c.send(0, &wire.ConnectionClose{Code: e.Code, Text: e.ReplyText(), Class: e.ID.Class(),
			Method: e.ID.Method()})
	}
	c.failure = e
	c.cutAt(c.w.Now().Mono + login.Delay)
}

// tuneOk takes what the client agreed to.
func (c *conn) tuneOk(now core.Now, m *wire.ConnectionTuneOk) error {
	limits := []struct {
		name             string
		asked, ours, low uint32
	}{
		{"frame_max", m.FrameMax, uint32(c.f.FrameMax()), wire.FrameMin},
		{"channel_max", uint32(m.ChannelMax), uint32(c.Limits.ChannelMax), 1},
	}
	for _, l := range limits {
		switch {
		case l.asked == 0:
			return wire.Errorf(wire.NotAllowed, "negotiated %s = 0 (no limit) is higher than the "+
				"maximum allowed value (%d)", l.name, l.ours)
		case l.asked > l.ours:
			return wire.Errorf(wire.NotAllowed, "negotiated %s = %d is higher than the maximum "+
				"allowed value (%d)", l.name, l.asked, l.ours)
		case l.asked < l.low:
			return wire.Errorf(wire.NotAllowed, "negotiated %s = %d is lower than the minimum "+
				"allowed value (%d)", l.name, l.asked, l.low)
		}
	}
	c.frameMax, c.chanMax = int(m.FrameMax), int(m.ChannelMax)
	c.heartbeat = core.Time(m.Heartbeat) * core.Second
	c.heard, c.said = now.Mono, now.Mono
	c.stage = awaitsOpen
	return nil
}

// open enters a virtual host.
func (c *conn) open(m *wire.ConnectionOpen) {
	c.OpenVHost(m.VHost, func(err error) {
		if err != nil {
			c.broken(model.AsReply(withID(err, wire.IDConnectionOpen)))
			return
		}
		c.stage = running
		c.send(0, &wire.ConnectionOpenOk{})
		if c.heartbeat != 0 {
			c.w.TickAt(c.w.Now().Mono + c.heartbeat/heartbeatsPerTimeout)
		}
	})
}

// pendingSecretsMax limits the connection.update-secret methods that a client can send without awaiting their responses.
const pendingSecretsMax = 16

// updateSecret handles connection.update-secret. Overlapping updates are applied in order.
func (c *conn) updateSecret(m *wire.ConnectionUpdateSecret) error {
	if len(c.secrets) == pendingSecretsMax {
		return &wire.Error{Code: wire.ResourceError, ID: m.ID(),
			Text: fmt.Sprintf("more than %d updates of the secret are pending", pendingSecretsMax)}
	}
	c.secrets = append(c.secrets, string(m.Secret))
	if len(c.secrets) == 1 {
		c.checkNextSecret()
	}
	return nil
}

// checkNextSecret responds to the oldest pending update. A refused secret closes the connection.
func (c *conn) checkNextSecret() {
	c.UpdateSecret(c.secrets[0], func(err error) {
		if err != nil {
			c.broken(model.AsReply(withID(err, wire.IDConnectionUpdateSecret)))
			return
		}
		c.send(0, &wire.ConnectionUpdateSecretOk{})
		if c.secrets = slices.Delete(c.secrets, 0, 1); len(c.secrets) > 0 && c.stage == running {
			c.checkNextSecret()
		}
	})
}
