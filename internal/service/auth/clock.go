package auth

import (
	"time"

	"trine/internal/core"
)

// TokenTime returns the time against which OAuth tokens are checked. That is the cluster time. While no agreeing clocks
// confirm it, a later system clock takes precedence, so that an expired token is refused in either case.
func TokenTime(now core.Now) time.Time {
	ms := int64(now.Wall)
	if now.InDoubt() && now.Doubt() != core.ClockDowntime {
		ms = max(ms, time.Now().UnixMilli())
	}
	return time.UnixMilli(ms)
}

// TokenTime returns [TokenTime] for the gate's clock.
func (g *Gate) TokenTime() time.Time { return TokenTime(g.clock()) }

// Now returns the cluster time, in which sessions start and end.
func (g *Gate) Now() time.Time { return time.UnixMilli(int64(g.clock().Wall)) }
