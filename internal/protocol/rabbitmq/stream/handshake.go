package stream

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/model/login"
	"trine/internal/protocol/rabbitmq/stream/wire"
	amqpwire "trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth/oauth"
)

// FrameMin is the frame size that every connection may use, also during the handshake.
const FrameMin = 8192

func (s *Server) handshakeFrameMax() int {
	if s.broker.Gate().OAuth() != nil {
		return FrameMin + oauth.TokenBytesMax
	}
	return FrameMin
}

// handshake handles a command before the connection is open.
func (c *conn) handshake(m *wire.Command) error {
	switch {
	case c.stage == authenticating && m.Key == wire.PeerProperties:
		c.newRequest(m, false).peerProperties()
	case c.stage == authenticating && m.Key == wire.SaslHandshake:
		c.newRequest(m, false).listMechanisms()
	case c.stage == authenticating && m.Key == wire.SaslAuthenticate:
		c.newRequest(m, false).authenticate()
	case c.stage == tuning && m.Key == wire.Tune:
		c.heartbeat, c.stage = core.Time(min(m.Heartbeat, 65535))*core.Second, opening
		if c.tunedFrameMax = c.server.opts.FrameMax; m.FrameMax != 0 {
			c.tunedFrameMax = max(min(int(m.FrameMax), c.tunedFrameMax), FrameMin)
		}
	case c.stage == opening && m.Key == wire.Open:
		c.newRequest(m, false).open()
	default:
		return unexpected(m)
	}
	return nil
}

func (r *request) peerProperties() {
	c := r.conn
	c.Properties = tableOf(r.Properties)
	var own wire.Properties
	for _, p := range c.server.broker.ServerProperties(model.Stream) {
		own = append(own, wire.Property{Key: p.Name, Value: p.Value})
	}
	c.send(r.response(wire.OK).Properties(own))
}

// tableOf converts properties for listings. It omits keys that are too long for a table.
func tableOf(properties wire.Properties) (t amqpwire.Table) {
	for _, p := range properties {
		if len(p.Key) <= 255 {
			t = t.PutString(p.Key, p.Value)
		}
	}
	return t
}

func (r *request) listMechanisms() {
	r.conn.send(r.response(wire.OK).Texts(strings.Fields(r.conn.Auth.Mechanisms())))
}

func (r *request) authenticate() {
	c := r.conn
	if !slices.Contains(strings.Fields(c.Auth.Mechanisms()), r.Name) {
		err := wire.Errorf(wire.MechanismNotSupported, "unsupported authentication mechanism %q", r.Name)
		c.Auth.AuditLogin(err)
		r.reply(err)
		c.end(err)
		return
	}
	c.Auth.Login(r.Name, r.Data, func(err error) {
		if err != nil {
			code := wire.SaslError
			if codeOf(err) == wire.AccessRefused {
				code = wire.AuthenticationFailure
			}
			r.refuseLogin(code, err)
			return
		}
		c.mechanism, c.stage = r.Name, tuning
		r.reply(nil)
		c.send(c.begin(wire.Tune).Uint32(uint32(c.server.opts.FrameMax)).Uint32(uint32(c.server.opts.Heartbeat)))
	})
}

// refuseLogin responds after a delay, which slows down password guessing, and ends the connection.
func (r *request) refuseLogin(code wire.Code, err error) {
	c := r.conn
	c.release()
	c.after(login.Delay, func() {
		r.refuse(code)
		c.end(err)
	})
}

// reauthenticate renews the credentials of an open connection, usually with a new OAuth token.
func (r *request) reauthenticate() {
	c := r.conn
	secret, isToken := acl.Token(r.Name, r.Data)
	refuse := func(err *wire.Error) {
		c.RecordRefusal("login", err)
		c.Auth.AuditLogin(err)
		r.refuseLogin(err.Code, err)
	}
	switch {
	case r.Name != c.mechanism:
		refuse(wire.Errorf(wire.CannotChangeMechanism, "cannot change the authentication mechanism from %s to %q", c.mechanism, r.Name))
	case r.Name != "PLAIN" && r.Name != "AMQPLAIN": // there is no secret to renew
		r.reply(nil)
	case !isToken && !c.Auth.Principal().Is(c.Auth.Principal().AuditBackend(), acl.Named(r.Name, r.Data)):
		refuse(wire.Errorf(wire.CannotChangeUsername, "cannot change the user of a connection"))
	default:
		c.Reauthenticate(secret, func(err error) {
			switch {
			case errors.Is(err, login.ErrUserChanged):
				r.refuseLogin(wire.CannotChangeUsername, err)
			case err != nil:
				r.refuseLogin(wire.AuthenticationFailure, err)
			default:
				r.reply(nil)
			}
		})
	}
}

func (r *request) open() {
	c := r.conn
	c.OpenVHost(r.Name, func(err error) {
		if err == nil {
			err = c.server.checkIsolation()
		}
		if err == nil {
			c.channel, err = c.OpenChannel(0, channelHandler{})
		}
		if err != nil {
			r.refuse(wire.VirtualHostAccessFailure)
			c.RecordRefusal("Open", err)
			text := model.AsReply(err).Text
			c.server.broker.Log().Info("connection refused during handshake", "front", "stream",
				"client", c.w.Info().Remote, "text", text)
			c.closeWith(wire.VirtualHostAccessFailure, errors.New(text)) // the response cannot contain the reason
			return
		}
		c.stage, c.frameMax = running, c.tunedFrameMax
		self := c.endpoints()[0]
		c.send(r.response(wire.OK).Properties(wire.Properties{{Key: "advertised_host", Value: self.host},
			{Key: "advertised_port", Value: strconv.Itoa(self.port)}}))
		if c.heartbeat != 0 {
			c.w.TickAt(c.w.Now().Mono + c.heartbeat/2)
		}
	})
}

func (r *request) exchangeVersions() {
	c := r.conn
	for _, v := range r.Versions {
		if v.Key == wire.Deliver && v.Max >= 2 {
			c.deliverVersion = 2
		}
	}
	w := r.response(wire.OK).Count(len(wire.Versions))
	for _, v := range wire.Versions {
		w = w.Uint16(uint16(v.Key)).Uint16(v.Min).Uint16(v.Max)
	}
	c.send(w)
}
