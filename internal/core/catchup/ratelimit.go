package catchup

import "trine/internal/core"

// rateSlack is how late a timer may fire without lowering the rate.
const rateSlack = 10 * core.Millisecond

// RateLimit is an operator's limit on catch-up traffic. The zero value allows any rate.
type RateLimit struct {
	BytesPerSecond int
	next           core.Time // when the bytes charged so far are paid for
}

// blockedUntil returns when more bytes are allowed, or 0 if they are allowed now.
func (l *RateLimit) blockedUntil(now core.Time) core.Time {
	if l.BytesPerSecond > 0 && l.next > now {
		return l.next
	}
	return 0
}

// charge records transferred bytes. A negative number refunds bytes that were charged in advance.
func (l *RateLimit) charge(now core.Time, bytes int) {
	if l.BytesPerSecond > 0 {
		l.next = max(l.next, now-rateSlack) + core.Time(bytes)*core.Second/core.Time(l.BytesPerSecond)
	}
}

// burst reduces a number of bytes to what the limit allows in a quarter of a second.
func (l *RateLimit) burst(bytes int) int {
	if l.BytesPerSecond > 0 {
		return min(bytes, l.BytesPerSecond/4+1)
	}
	return bytes
}
