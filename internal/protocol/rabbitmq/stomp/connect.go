package stomp

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/model/login"
	"trine/internal/protocol/rabbitmq/stomp/wire"
	amqp "trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
)

const supportedVersions = "1.0,1.1,1.2"

func isConnect(f *wire.Frame) bool { return f.Command == "CONNECT" || f.Command == "STOMP" }

// connect logs the client in. An empty frame stands for an implicit connect, which is not answered.
func (c *conn) connect(f *wire.Frame) error {
	if c.stage != connecting {
		return errorf("Bad CONNECT", "The client is already connected").closing()
	}
	if err := c.negotiateVersion(cmp.Or(f.Get("accept-version"), "1.0")); err != nil {
		return err
	}
	if err := c.negotiateHeartbeats(cmp.Or(f.Get("heart-beat"), "0,0")); err != nil {
		return err
	}
	mechanism, user, password := c.credentials(f)
	if mechanism == "" {
		socket.AuditLogin(c.w, f.Get("login"), auth.ErrNoLogin)
		return errorf("Bad CONNECT", "Missing login or passcode header(s)")
	}
	vhost := strings.Clone(cmp.Or(f.Get("host"), c.settings.DefaultVHost))
	c.Auth.Login(mechanism, []byte("\x00"+user+"\x00"+password), func(err error) {
		if err != nil { // the model has logged and recorded the reason
			refusal := errorf("Bad CONNECT", "Access refused for user '%s'", amqp.Short(user))
			if e := model.AsReply(err); login.IsRetriable(e) {
				refusal = errorf("Service unavailable", "%s", e.Text)
			}
			c.writeError(refusal, receipt{})
			c.closeWithin(login.Delay, err, nil)
			return
		}
		c.OpenVHost(vhost, func(err error) {
			if err == nil {
				err = c.open(f.Command != "")
			} else if model.AsReply(err).Code == amqp.NotAllowed {
				refusal := errorf("Bad CONNECT", "Virtual host '%s' access denied", amqp.Short(vhost))
				refusal.cause, err = err, refusal
			}
			c.fail(err)
		})
	})
	return nil
}

func (c *conn) negotiateVersion(accepted string) error {
	offered := strings.Split(strings.ReplaceAll(accepted, " ", ""), ",")
	for _, v := range [...]wire.Version{wire.V12, wire.V11, wire.V10} {
		if slices.Contains(offered, v.String()) {
			c.decoder.Version = v
			c.SetProtocol([...]model.Protocol{model.STOMP10, model.STOMP11, model.STOMP12}[v])
			return nil
		}
	}
	return errorf("Version mismatch", "Supported versions are %s\n", supportedVersions)
}

// negotiateHeartbeats accepts the client's intervals, but none that is shorter than a second.
func (c *conn) negotiateHeartbeats(header string) error {
	sends, expects, _ := strings.Cut(header, ",")
	var intervals [2]core.Time
	for i, text := range [...]string{sends, expects} {
		ms, err := strconv.ParseUint(strings.TrimSpace(text), 10, 31)
		if err != nil {
			return errorf("Bad CONNECT", "Invalid heart-beat header %.40q: must be two numbers of milliseconds", header)
		}
		if ms > 0 {
			intervals[i] = max(core.Time(ms)*core.Millisecond, core.Second)
		}
	}
	c.heartbeats.receive, c.heartbeats.send = intervals[0], intervals[1]
	return nil
}

// credentials returns how the client logs in. The mechanism is empty if it has no credentials.
func (c *conn) credentials(f *wire.Frame) (mechanism, user, password string) {
	user, hasUser := f.Lookup("login")
	password, hasPassword := f.Lookup("passcode")
	if !hasUser {
		if user = c.Auth.CertificateUser(); user != "" && c.settings.CertLogin {
			return "EXTERNAL", user, ""
		}
		user = c.settings.DefaultUser
	}
	switch {
	case hasPassword: // a token needs no username
		return "PLAIN", user, password
	case user != "" && user == c.settings.DefaultUser:
		return "PLAIN", user, c.settings.DefaultPass
	}
	return "", "", ""
}

// open completes the handshake.
func (c *conn) open(answer bool) (err error) {
	if c.channel, err = c.OpenChannel(1, channelHandler{c}); err != nil {
		return err
	}
	now, h := c.w.Now().Mono, &c.heartbeats
	c.stage, c.deadline, c.decoder.FrameMax = connected, 0, c.settings.FrameMax
	c.session = c.Broker().GenerateName("session-")
	c.subscriptions, c.unacked = map[string]*subscription{}, map[uint64]*delivery{}
	c.declared, c.transactions = map[string]bool{}, map[string]*transaction{}
	if h.send != 0 {
		h.sendAt = now + h.send/2
	}
	c.w.TickAt(now)
	headers := []string{"server", "RabbitMQ/" + c.Broker().Version(), "session", c.session,
		"heart-beat", fmt.Sprintf("%d,%d", h.send/core.Millisecond, h.receive/core.Millisecond),
		"version", c.decoder.Version.String()}
	if c.settings.HideServerInfo {
		headers = headers[2:]
	}
	if answer {
		c.write("CONNECTED", "", headers...)
	}
	return nil
}

// heartbeats holds the negotiated intervals, which are 0 for none.
type heartbeats struct{ send, receive, sendAt, receivedAt core.Time }

// checkHeartbeats sends and expects heartbeats. It returns when to call it again, or 0.
func (c *conn) checkHeartbeats(now core.Time) core.Time {
	h, out := &c.heartbeats, c.w.Out()
	if h.send != 0 && now >= h.sendAt {
		if h.sendAt = now + h.send/2; out.Len() == 0 {
			out.B = append(out.B, '\n')
			out.EndMessage()
		}
	}
	switch {
	case h.receive == 0:
		return h.sendAt
	case c.Flow.Throttled():
		h.receivedAt = now
	case now >= h.receivedAt+2*h.receive:
		c.end(fmt.Errorf("missed heartbeats from client, timeout: %ds", h.receive/core.Second))
	}
	return model.Earlier(h.sendAt, h.receivedAt+2*h.receive)
}

// SetPace implements socket.Paced. A client does not miss heartbeats while its socket is not read.
func (c *conn) SetPace(now core.Now, p socket.Pace) {
	c.heartbeats.receivedAt = now.Mono
	c.Flow.SetPace(now, p)
}
