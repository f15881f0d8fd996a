package kafka

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
)

// failureAfter is when a client is told that it may not come in, counted from its last
// token: how long the judging took tells nothing then, and guessing takes time.
const failureAfter = 100 * core.Millisecond

func (c *Conn) saslHandshake(r *request, q *kmsg.SASLHandshakeRequest) {
	now := c.w.Now().Mono
	a, err := c.session.Handshake(now, q)
	c.logged(now, r, a, err)
}

// saslAuthenticate judges a token. That may take long, and a request that waited for another
// begins on the node's loop, which waits for nobody.
func (c *Conn) saslAuthenticate(r *request, q *kmsg.SASLAuthenticateRequest) {
	c.f.cfg.Later(0, func() {
		c.later(func() {
			now := c.w.Now().Mono
			a, err := c.session.Authenticate(now, q)
			c.logged(now, r, a, err)
		})
	})
}

// bareToken takes a token that has no request around it.
func (c *Conn) bareToken(token []byte) error {
	now := c.w.Now().Mono
	answer, err := c.session.Token(now, token)
	if err == nil {
		o := c.w.Out()
		o.B = binary.BigEndian.AppendUint32(o.B, uint32(len(answer)))
		o.B = append(o.B, answer...)
	}
	c.logged(now, nil, nil, err)
	return nil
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
	c.f.log.Info("login refused", "client", c.w.Info().Remote, "err", err)
	c.loginRefused(err)
	c.f.cfg.Later(now+failureAfter, func() {
		c.later(func() {
			if a != nil {
				r.reply(a)
			}
			c.w.End(nil)
		})
	})
}
