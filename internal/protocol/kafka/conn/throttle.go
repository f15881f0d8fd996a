package conn

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/quota"
	"trine/internal/service/auth"
)

// quotaUser returns the client's name in quotas.
func (c *Conn) quotaUser() string { return cmp.Or(c.session.Who.QualifiedName(), "ANONYMOUS") }

// ChargeMutations counts the partitions that a request creates or deletes against the client's quota. A client that is over
// its quota gets an error from version strictFrom, which knows the code. Older clients are only throttled.
func (r *Request) ChargeMutations(partitions int, strictFrom int16) error {
	c := r.conn
	refused, wait := c.server.cfg.Quotas.Mutate(r.Now().Mono, c.quotaUser(), r.ClientID, partitions, r.Version >= strictFrom)
	r.Throttle(wait)
	if refused {
		return errcode.Errorf(errcode.ThrottlingQuotaExceeded, "The throttling quota has been exceeded.")
	}
	return nil
}

// Throttle mutes the connection for at least a given time after the request's response.
func (r *Request) Throttle(wait core.Time) { r.throttle = max(r.throttle, wait) }

// limitConnectionRate closes a new connection after a delay if its IP address has exceeded connection_creation_rate.
func (c *Conn) limitConnectionRate() {
	now := c.w.Now().Mono
	if wait := c.server.cfg.Quotas.Connect(now, auth.ClientIP(c.session.Who.Addr)); wait > 0 {
		c.rejected = true
		c.resumeAt(now+wait, func() { c.w.End(nil) })
	}
}

// throttle charges a request to the client's quotas. If one is exceeded, it puts the throttle time into the response, and
// mutes the connection for that long.
func (c *Conn) throttle(r *Request) {
	if c.closed || r.throttle == 0 && !c.server.cfg.Quotas.Some() {
		return
	}
	wait := c.charge(c.w.Now().Mono, r) / core.Millisecond * core.Millisecond
	if wait <= 0 {
		return
	}
	end := c.w.Now().Mono + wait
	if response, ok := r.response.(interface{ SetThrottle(ms int32) }); ok {
		response.SetThrottle(int32(wait / core.Millisecond))
	}
	c.mutedUntil = max(c.mutedUntil, end)
	c.w.Hold(true)
	c.resumeAt(end, func() {
		if c.w.Now().Mono >= c.mutedUntil {
			c.mutedUntil = 0
			c.w.Hold(false)
			c.advance()
		}
	})
}

// charge returns the throttle time for a request and its response.
func (c *Conn) charge(now core.Time, r *Request) core.Time {
	quotas, user, wait := c.server.cfg.Quotas, c.quotaUser(), r.throttle
	if r.Key == kmsg.Produce {
		wait = max(wait, quotas.Use(now, quota.Produced, user, r.ClientID, float64(r.Size)))
	} else if records, ok := r.response.(RecordsResponse); ok {
		wait = quotas.Use(now, quota.Fetched, user, r.ClientID, float64(records.RecordBytes()))
	}
	if !r.Silent {
		percent := 100 * float64(r.handlerTime) / float64(core.Second)
		wait = max(wait, quotas.Use(now, quota.Busy, user, r.ClientID, percent))
	}
	return wait
}
