package kafka

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/socket"
	"trine/internal/protocol/kafka/acl"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/quota"
	"trine/internal/protocol/kafka/sasl"
	"trine/internal/protocol/kafka/settings"
	"trine/internal/service/auth"
)

// asker is the client as its requests are screened.
func (c *Conn) asker() *acl.Asker {
	if c.f.cfg.Gate == nil {
		return &acl.Asker{}
	}
	ts := c.f.topics
	return &acl.Asker{Rules: c.f.cfg.Gate.Snapshot(), Who: c.session.Who, Creates: c.f.brokers.Now().Bool(settings.AutoCreate),
		Exists: func(topic string) bool { return ts.get(topic) != nil },
		Name: func(id [16]byte) *string {
			if t := ts.getID(id); t != nil {
				return &t.name
			}
			return nil
		}}
}

// denies says whether the client may not do op with a topic, which it has named or which
// was found by its id. An id that nobody knows is denied to nobody.
func (c *Conn) denies(op auth.Op, name string, found *topic) bool {
	if found != nil {
		name = found.name
	}
	return c.f.cfg.Gate != nil && name != "" && !c.f.cfg.Gate.Snapshot().Decide(c.session.Who,
		auth.Need{Resource: auth.Resource{Type: auth.Queue, Name: name}, Op: op}).Allowed
}

// throttled is an answer that says for how long its client is not listened to.
type throttled struct{ throttleMs int32 }

// SetThrottle is called before the answer is written.
func (t *throttled) SetThrottle(ms int32) { t.throttleMs = ms }

// aside makes a handler of requests that packages of their own answer, by what the
// cluster agrees on when they come.
func aside[R kmsg.Request](answer func(f *Front, q R, then func(kmsg.Response))) func(*Conn,
	*request) error {
	return on(func(c *Conn, r *request, q R) {
		c.answerAside(r, func(then func(kmsg.Response)) { answer(c.f, q, then) })
	})
}

func (c *Conn) answerAside(r *request, answer func(then func(kmsg.Response))) {
	then := func(a kmsg.Response) { c.later(func() { r.reply(a) }) }
	c.f.core.Cluster().Sync(func(error) { // without it, answer says what is known here
		c.f.cfg.Later(0, func() { answer(then) }) // not on the loop: there may be many
	})
}

// changesAccess is like aside, for a request that changes users or access rules. Its audit records describe what it
// puts into the cluster metadata.
func changesAccess[R kmsg.Request](change func(*auth.Gate, front.Cluster, R, func(kmsg.Response))) func(*Conn, *request) error {
	return on(func(c *Conn, r *request, q R) {
		f, effects := c.f, c.effects
		c.answerAside(r, func(then func(kmsg.Response)) {
			guarded(f, q, then, func(g *auth.Gate) { change(g, g.AuditedCluster(f.core.Cluster(), effects), q, then) })
		})
	})
}

// guarded answers by the gate, if there is one.
func guarded(f *Front, q kmsg.Request, then func(kmsg.Response), answer func(g *auth.Gate)) {
	if f.cfg.Gate == nil {
		code := errcode.SecurityDisabled
		if key := kmsg.Key(q.Key()); key == kmsg.DescribeUserSCRAMCredentials || key == kmsg.AlterUserSCRAMCredentials {
			code = errcode.ClusterAuthorizationFailed // Kafka returns SECURITY_DISABLED only for ACLs
		}
		then(acl.Refuse(q, code))
		return
	}
	answer(f.cfg.Gate)
}

func describeACLs(f *Front, q *kmsg.DescribeACLsRequest, then func(kmsg.Response)) {
	guarded(f, q, then, func(g *auth.Gate) { then(acl.Describe(g, q)) })
}

func createACLs(_ *auth.Gate, c front.Cluster, q *kmsg.CreateACLsRequest, then func(kmsg.Response)) {
	acl.Create(c, q, then)
}

func describeUsers(f *Front, q *kmsg.DescribeUserSCRAMCredentialsRequest, then func(kmsg.Response)) {
	guarded(f, q, then, func(g *auth.Gate) { then(sasl.Describe(g, q)) })
}

func describeQuotas(f *Front, q *kmsg.DescribeClientQuotasRequest, then func(kmsg.Response)) {
	then(f.quotas.Describe(q))
}

func alterQuotas(f *Front, q *kmsg.AlterClientQuotasRequest, then func(kmsg.Response)) {
	f.quotas.Alter(f.core.Cluster(), q, then)
}

// run begins a request, and counts the time that it takes where that is limited.
func (c *Conn) run(r *request) error {
	if why := c.session.Untimely(r.key, c.w.Now().Mono); why != "" {
		err := &core.Error{Op: r.key.Name(), Name: c.remote(), Kind: core.Denied, Detail: why}
		c.f.log.Warn("closing unauthenticated connection", "err", err)
		c.misunderstood(err)
		return err
	}
	if c.Refers() && !servedInReferral(r.key) {
		c.turnAway()
		return nil
	}
	if !appliesLate(r.key) && socket.Abandoned(c.w, socket.Awaited) {
		r.silent = true
		r.reply(nil)
		return nil
	}
	var err error
	if c.f.quotas.Some() {
		began := c.w.Now().Mono
		err = r.api.run(c, r)
		r.spent = c.w.Now().Mono - began
	} else {
		err = r.api.run(c, r)
	}
	if err != nil {
		return c.fault("read request", "%s, version %d: %v", r.key.Name(), r.version, err)
	}
	return nil
}

// appliesLate reports whether a request is served even if its client has abandoned it. See socket.Abandoned.
func appliesLate(key kmsg.Key) bool {
	switch key {
	case kmsg.ApiVersions, kmsg.SASLHandshake, kmsg.SASLAuthenticate, kmsg.Metadata, kmsg.Produce,
		kmsg.ShareFetch, kmsg.ShareAcknowledge:
		return true
	}
	return false
}

// user is the client's name as quotas have it.
func (c *Conn) user() string { return cmp.Or(c.session.Who.QualifiedName(), "ANONYMOUS") }

// mutates counts partitions that a request makes or removes. Whoever has gone over its quota is
// refused more, in versions from strictFrom on, which know the code for it.
func (r *request) mutates(partitions int, strictFrom int16) error {
	refused, wait := r.c.f.quotas.Mutate(r.c.w.Now().Mono, r.c.user(), r.client, partitions,
		r.version >= strictFrom)
	r.wait = max(r.wait, wait)
	if refused {
		return faultf(errcode.ThrottlingQuotaExceeded, "The throttling quota has been exceeded.")
	}
	return nil
}

// admit ends a connection that comes too soon after others from its address, after a while.
func (c *Conn) admit() {
	now := c.w.Now().Mono
	if wait := c.f.quotas.Connect(now, auth.ClientIP(c.session.Who.Addr)); wait > 0 {
		c.failed = true
		c.f.cfg.Later(now+wait, func() { c.later(func() { c.w.End(nil) }) })
	}
}

// charge tells a client that has used more than it may for how long it will not be listened to.
func (c *Conn) charge(r *request) {
	if c.closed || !c.f.quotas.Some() {
		return
	}
	wait := c.used(c.w.Now().Mono, r) / core.Millisecond * core.Millisecond
	if wait <= 0 {
		return
	}
	now := c.w.Now().Mono
	if a, ok := r.response.(interface{ SetThrottle(ms int32) }); ok {
		a.SetThrottle(int32(wait / core.Millisecond))
	}
	c.muted = max(c.muted, now+wait)
	c.w.Hold(true)
	c.f.cfg.Later(now+wait, func() {
		c.later(func() {
			if c.w.Now().Mono >= c.muted {
				c.muted = 0
				c.w.Hold(false)
				c.advance()
			}
		})
	})
}

// used adds a request and its answer to what the client has used, and gives how long it has to wait
// for that.
func (c *Conn) used(now core.Time, r *request) core.Time {
	q, user, wait := &c.f.quotas, c.user(), r.wait
	switch a := r.response.(type) {
	case *producing:
		wait = q.Use(now, quota.Produced, user, r.client, float64(r.size))
	case *fetching:
		wait = q.Use(now, quota.Fetched, user, r.client, float64(a.recordBytes()))
	case *shareAnswer:
		wait = q.Use(now, quota.Fetched, user, r.client, float64(a.recordBytes()))
	}
	if !r.silent {
		busy := 100 * float64(r.spent) / float64(core.Second)
		wait = max(wait, q.Use(now, quota.Busy, user, r.client, busy))
	}
	return wait
}

// recordBytes counts the bytes of records in an answer.
func (f *fetching) recordBytes() (n int) {
	for i := range f.parts {
		for _, b := range f.parts[i].answer.Batches {
			n += len(b)
		}
	}
	return n
}
