package kafka

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/protocol/kafka/sasl"
)

// failureAfter is when a client is told that it may not come in, counted from its last
// token: how long the judging took tells nothing then, and guessing takes time.
const failureAfter = 100 * core.Millisecond

// NeedsLogin implements socket.OptionalLogin.
func (c *Conn) NeedsLogin() bool { return c.session.NeedsLogin() }

func (c *Conn) saslHandshake(r *request, q *kmsg.SASLHandshakeRequest) {
	now := c.w.Now().Mono
	a, err := c.session.Handshake(now, q)
	c.logged(now, r, a, err)
}

// saslAuthenticate judges a token. That may take long, and a request that waited for another
// begins on the node's loop, which waits for nobody.
func (c *Conn) saslAuthenticate(r *request, q *kmsg.SASLAuthenticateRequest) {
	c.afterVerification(c.session.Verification(q.SASLAuthBytes), func() {
		now := c.w.Now().Mono
		a, err := c.session.Authenticate(now, q)
		c.logged(now, r, a, err)
	})
}

// afterVerification runs v, which may be nil, on another goroutine and without the lock. It then calls then with the
// lock held.
func (c *Conn) afterVerification(v *sasl.Verification, then func()) {
	c.f.cfg.Later(0, func() {
		if v != nil {
			v.Run()
		}
		c.later(func() {
			if c.failed {
				return
			}
			if v != nil {
				if reason := v.Finish(); reason != nil {
					c.loginRefused(reason)
				}
			}
			then()
		})
	})
}

// bareToken takes a token that has no request around it.
func (c *Conn) bareToken(token []byte) error {
	if v := c.session.Verification(token); v != nil {
		c.afterVerification(v, func() { c.answerBareToken(token) })
	} else {
		c.answerBareToken(token)
	}
	return nil
}

func (c *Conn) answerBareToken(token []byte) {
	now := c.w.Now().Mono
	answer, err := c.session.Token(now, token)
	if err == nil {
		o := c.w.Out()
		o.B = binary.BigEndian.AppendUint32(o.B, uint32(len(answer)))
		o.B = append(o.B, answer...)
	}
	c.logged(now, nil, nil, err)
}

// logged answers a step of a login. One that failed ends the connection.
func (c *Conn) logged(now core.Time, r *request, a kmsg.Response, err error) {
	if err == nil {
		if c.session.Admitted() {
			c.w.Ready()
		}
		if r != nil {
			r.reply(a)
		}
		return
	}
	c.failed, c.waiting = true, nil
	if !c.session.Challenged() { // otherwise the reason has been recorded
		c.f.log.Info("login refused", "client", c.w.Info().Remote, "err", err)
		c.loginRefused(err)
	}
	c.f.cfg.Later(now+failureAfter, func() {
		c.later(func() {
			if a != nil {
				r.reply(a)
			}
			c.w.End(nil)
		})
	})
}
