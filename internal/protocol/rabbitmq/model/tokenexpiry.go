package model

import (
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/front/events"
	"trine/internal/front/socket"
	"trine/internal/service/auth"
)

// CredentialExpired is the text with which a connection is closed when its token expires.
const CredentialExpired = "credential expired"

// expiryCheckMax limits the time between checks of a token's expiry. Each check keeps the clockWatch running.
const expiryCheckMax = time.Minute

// closeIfExpired closes a connection whose token has expired. It returns when to call it again, or 0 for never.
func (c *Client) closeIfExpired(now core.Time) core.Time {
	if c.Auth.Token() == nil || c.state != open {
		return 0
	}
	left := c.Auth.Token().Expires.Sub(c.broker.watchTokenTime())
	if left > 0 {
		return now + core.Time(min(left, expiryCheckMax))
	}
	socket.Refuse(c.wire, events.Refusal{User: c.User(), Asked: "connection",
		Text: "OAuth token has expired; send a new one with " + protocolTraits[c.protocol].renewal + " before that"})
	c.forceClose("OAuth token expired", CredentialExpired)
	return 0
}

// clockCheckInterval is how long a forward step of the clock can go unnoticed.
const clockCheckInterval = time.Second

// clockWatch detects forward steps of the time by which tokens expire. Connections schedule their expiry in monotonic
// time, and one timer for the node is much cheaper than waking each of them every second.
type clockWatch struct {
	mu     sync.Mutex
	until  core.Time  // when no connection depends on the watch anymore; 0 while its timer is stopped
	offset core.Stamp // the lowest clockOffset with which an expiry was scheduled
}

// clockOffset returns the difference between the time of tokens and the monotonic time.
func clockOffset(tokenTime time.Time, mono core.Time) core.Stamp {
	return core.Stamp(tokenTime.UnixMilli()) - core.Stamp(mono/core.Millisecond)
}

// watchTokenTime returns the time by which tokens expire. If that steps forward before the caller's next check, all
// connections with a token get a tick.
func (b *Broker) watchTokenTime() time.Time {
	w := &b.clockWatch
	w.mu.Lock()
	defer w.mu.Unlock()
	now := b.opts.Clock()
	tokenTime := auth.TokenTime(now)
	offset := clockOffset(tokenTime, now.Mono)
	if w.until == 0 {
		w.offset = offset
		time.AfterFunc(clockCheckInterval, b.checkClock)
	}
	w.offset, w.until = min(w.offset, offset), now.Mono+core.Time(expiryCheckMax)
	return tokenTime
}

func (b *Broker) checkClock() {
	b.startUpdate(func() {
		w := &b.clockWatch
		w.mu.Lock()
		now := b.opts.Clock()
		offset := clockOffset(auth.TokenTime(now), now.Mono)
		stepped := offset-w.offset > core.ClockTolerance
		if stepped || now.Mono > w.until {
			w.until = 0 // the next tick of a connection with a token restarts the timer
		} else {
			time.AfterFunc(clockCheckInterval, b.checkClock)
		}
		w.mu.Unlock()
		if !stepped {
			return
		}
		b.eachOpenClient(func(c *Client) {
			if c.Auth.Token() != nil {
				c.wire.TickAt(now.Mono)
			}
		})
	})
}
