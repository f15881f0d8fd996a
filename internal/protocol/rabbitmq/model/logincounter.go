package model

import "sync/atomic"

// LoginCounter counts login attempts. It is safe for concurrent use.
type LoginCounter struct {
	Succeeded, Failed atomic.Uint64
}

// Count records the result of a login.
func (l *LoginCounter) Count(err error) {
	if err != nil {
		l.Failed.Add(1)
	} else {
		l.Succeeded.Add(1)
	}
}

// Logins returns this node's counter for a protocol.
func (b *Broker) Logins(p Protocol) *LoginCounter { return &b.logins[p] }
