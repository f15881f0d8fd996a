package conn

import (
	"cmp"
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front/events"
	"trine/internal/front/socket"
	"trine/internal/protocol/kafka/sasl"
)

// failureDelay is the time from a client's last token to the error. It slows down guessing, and hides how long the
// verification has taken.
const failureDelay = 100 * core.Millisecond

// NeedsLogin implements socket.OptionalLogin.
func (c *Conn) NeedsLogin() bool { return c.session.NeedsLogin() }

// SASLHandshake handles SaslHandshake, which selects a mechanism. After version 0, the client sends its tokens as bare
// frames. After version 1, it sends them in SaslAuthenticate requests.
func SASLHandshake(r *Request, req *kmsg.SASLHandshakeRequest) {
	now := r.Now().Mono
	resp, err := r.conn.session.Handshake(now, req)
	r.conn.finishLoginStep(now, r, resp, err)
}

// SASLAuthenticate handles SaslAuthenticate, which carries one token of a login. From version 1, the response says when
// the client must log in again. A failure closes the connection.
func SASLAuthenticate(r *Request, req *kmsg.SASLAuthenticateRequest) {
	c := r.conn
	c.afterVerification(c.session.Verification(req.SASLAuthBytes), func() {
		now := r.Now().Mono
		resp, err := c.session.Authenticate(now, req)
		c.finishLoginStep(now, r, resp, err)
	})
}

// afterVerification runs v, which may be nil, on another goroutine and without the lock, because it may be slow. It then
// calls then with the lock held.
func (c *Conn) afterVerification(v *sasl.Verification, then func()) {
	c.server.node.Go(func() {
		if v != nil {
			v.Run()
		}
		c.resume(func() {
			if c.rejected {
				return
			}
			if v != nil {
				if reason := v.Finish(); reason != nil {
					c.recordFailedLogin(reason)
				}
			}
			then()
		})
	})
}

func (c *Conn) receiveBareToken(token []byte) {
	respond := func() {
		now := c.w.Now().Mono
		challenge, err := c.session.Token(now, token)
		if err == nil {
			out := c.w.Out()
			out.B = binary.BigEndian.AppendUint32(out.B, uint32(len(challenge)))
			out.B = append(out.B, challenge...)
		}
		c.finishLoginStep(now, nil, nil, err)
	}
	if v := c.session.Verification(token); v != nil {
		c.afterVerification(v, respond)
	} else {
		respond()
	}
}

// finishLoginStep sends a response, and closes the connection after an error. r and resp are nil for a bare token.
func (c *Conn) finishLoginStep(now core.Time, r *Request, resp kmsg.Response, err error) {
	if err == nil {
		if c.session.Admitted() {
			if err := c.countConnection(); err != nil {
				c.rejected, c.waiting = true, nil
				c.resumeAt(now+failureDelay, func() { c.w.End(err) })
				return
			}
			c.w.Ready()
		}
		if r != nil {
			r.Reply(resp)
		}
		return
	}
	c.rejected, c.waiting = true, nil
	if !c.session.Challenged() { // otherwise the reason has been recorded
		c.server.node.Log.Info("login refused", "client", c.w.Info().Remote, "err", err)
		c.recordFailedLogin(err)
	}
	c.resumeAt(now+failureDelay, func() {
		if resp != nil {
			r.Reply(resp)
		}
		c.w.End(nil)
	})
}

func (c *Conn) recordFailedLogin(err error) {
	user, cause := c.session.Tried()
	socket.RefuseLogin(c.w, user, cmp.Or(cause, err))
}

// countConnection applies the connection limit of a local user, once. As with Kafka's max.connections, the connection is
// then closed without a response, because clients do not retry a failed login.
func (c *Conn) countConnection() (err error) {
	who := &c.session.Who
	if c.uncount != nil || who.User == "" || who.Token != nil || who.Identity != nil {
		return nil
	}
	if _, local := c.w.(localWire); local {
		return nil
	}
	if c.uncount, err = c.server.node.Limits.Connect(who.User); err != nil {
		socket.Refuse(c.w, events.Refusal{User: who.User, Asked: "connect", Text: err.Error()})
	}
	return err
}
