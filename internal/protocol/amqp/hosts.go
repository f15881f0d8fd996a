package amqp

import (
	"fmt"

	"trine/internal/core"
	"trine/internal/protocol/amqp/acl"

	"trine/internal/front/auth"
	"trine/internal/protocol/amqp/topology"
	"trine/internal/protocol/amqp/wire"
)

// hostsGone closes the connections to virtual hosts that went. Who was asked to remove one
// removes what is declared in it too, and one node beside it, lest that ends half way.
func (f *Front) hostsGone(names []string) {
	for _, name := range names {
		f.closeWhere("virtual host was deleted", fmt.Sprintf("vhost '%s' is down", name),
			func(c *conn) bool { return c.vhost == name })
		if f.caretaker() {
			f.view.SweepHost(f.core, name, func(err error) {
				if err != nil && core.KindOf(err) != core.NotWritable { // on a standby, the link cleans up
					f.log.Warn("failed to clean up deleted virtual host", "front", "amqp", "vhost", name, "err", err)
				}
			})
		}
	}
}

// userChanged closes the connections of a user who was removed or disabled, and tells what is
// counted where one is newly limited.
func (f *Front) userChanged(name string, there bool) {
	of := func(c *conn) bool { return c.localUser() == name }
	if a, _ := f.o.Gate.Account(name); a.Disabled {
		f.closeWhere("user was disabled", fmt.Sprintf("user '%s' is disabled", name), of)
	}
	if there {
		f.publishTally()
		return
	}
	f.closeWhere("user was deleted", fmt.Sprintf("user '%s' is deleted", name), of)
}

// rightsChanged ends the consumers whose users may not read their queues any more. There may
// be many, so it is not done on the node's loop.
func (f *Front) rightsChanged() {
	if f.rights.Add(1) > 1 {
		return // who is at it begins anew
	}
	go func() { // ends once nothing has changed meanwhile
		for seen := int64(-1); !f.rights.CompareAndSwap(seen, 0); {
			seen = f.rights.Load()
			f.endConsumers(lostReadAccess)
		}
	}()
}

// closeWhere closes the connections of this node that pick names.
func (f *Front) closeWhere(why, text string, pick func(*conn) bool) {
	for _, c := range f.openConns() {
		c.w.Lock()
		if c.stage == running && pick(c) {
			c.forced(why, text)
			c.w.Wake()
		}
		c.w.Unlock()
	}
}

// enter says whether a connection may open a virtual host, and counts it if so.
func (c *conn) enter(vhost string) error {
	refuse := func(format string, args ...any) *wire.Error {
		return &wire.Error{Code: wire.NotAllowed, ID: wire.IDConnectionOpen, Text: fmt.Sprintf(format, args...)}
	}
	v := c.f.view
	if !v.HasHost(vhost) {
		return refuse("vhost %s not found", vhost)
	}
	if !c.gate().MayEnter(c.principal(), vhost) {
		refusal := refuse("access to vhost '%s' refused for user '%s'", vhost, c.user)
		refusal.Cause = c.f.o.Gate.Check(c.principal(), auth.VHostAccess(vhost))
		return refusal
	}
	ofHost, ofUser := v.Limit(vhost, topology.ConnectionsMax), c.f.userLimit(c.localUser(), topology.ConnectionsMax)
	switch c.f.tally.Enter(vhost, c.localUser(), ofHost, ofUser) {
	case HostFull:
		return refuse("access to vhost '%s' refused for user '%s': connection limit (%d) is reached",
			vhost, c.user, ofHost)
	case UserFull:
		return refuse("connection refused for user '%s': user connection limit (%d) is reached",
			c.user, ofUser)
	}
	c.counted = true
	c.f.publishTally()
	return nil
}

// inHost gives the connection its user's rights in a virtual host.
func (c *conn) inHost(vhost string) {
	c.vhost = vhost
	c.rights = acl.Rights{Gate: c.gate(), Principal: c.principal(), VHost: vhost}
}

// countOut takes the connection out of the node's tally, before its client may know that
// it is over.
func (c *conn) countOut() {
	if c.counted {
		c.counted = false
		c.f.tally.Leave(c.vhost, c.localUser())
		c.f.publishTally()
	}
}

// userLimit gives one limit of a user; less than 0 is none.
func (f *Front) userLimit(user, name string) int {
	a, _ := f.o.Gate.Account(user)
	if n, ok := a.Limits[name]; ok {
		return n
	}
	return -1
}

// publishTally tells the other nodes what this one counted, where that has changed.
func (f *Front) publishTally() {
	f.tally.Tell(f.core, ConnLimits{
		Host:     func(h string) bool { return f.view.Limit(h, topology.ConnectionsMax) >= 0 },
		User:     func(u string) bool { return f.userLimit(u, auth.ConnectionsMax) >= 0 },
		Channels: func(u string) bool { return f.userLimit(u, auth.ChannelsMax) >= 0 }})
}
