package model

import (
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
	"time"

	"trine/internal/protocol/rabbitmq/model/login"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/auth"
	"trine/internal/service/auth/oauth"
)

// loginProbeGate can report that OAuth is enabled, and records the checks of access to a virtual host.
type loginProbeGate struct {
	*testGate
	verifier *oauth.Verifier
	entered  []string
}

func (g *loginProbeGate) install(f *fixture, o *Options) { g.testGate, o.Gate = f.gate, g }

func (g *loginProbeGate) OAuth() *oauth.Verifier { return g.verifier }

func (g *loginProbeGate) MayEnter(p auth.Principal, vhost string) bool {
	g.entered = append(g.entered, p.User+"@"+vhost)
	return g.testGate.MayEnter(p, vhost)
}

func TestBackendsReceiveEverySecretExceptAnOAuthToken(t *testing.T) {
	for _, verifier := range []*oauth.Verifier{nil, new(oauth.Verifier)} {
		gate := &loginProbeGate{verifier: verifier}
		run(t, func(f *fixture, _ *conn) {
			f.gate.backends, f.gate.principals["password"] = true, auth.Principal{User: "ann"}
			for secret, want := range map[string]bool{"password": true, f.addToken("tim"): verifier == nil} {
				f.dial(AMQP091).do("login ann "+secret, "ok")
				f.equal(fmt.Sprint("backends received ", secret, " with OAuth ", verifier != nil), f.gate.asked.Password == secret, want)
			}
		}, withUsers, gate.install)
	}
}

func TestBackendIsAskedAboutTheVirtualHostOnlyForAValidNewPassword(t *testing.T) {
	gate := &loginProbeGate{}
	run(t, func(f *fixture, _ *conn) {
		gate.entered = nil
		c := f.dialBackend(AMQP091, "enter /")
		f.expect("checks during the login", gate.entered)
		c.must("open /")
		gate.entered = nil
		c.do("reauthenticate wrong", secretRefused)
		f.expect("checks for a wrong password", gate.entered)
		f.dialBackend(AMQP091, "enter /") // the new principal has no cached decision
		c.do("reauthenticate remote", "ok")
	}, withUsers, gate.install)
}

func TestInvalidSecretIsNotReportedAsAChangeOfUser(t *testing.T) {
	run(t, func(f *fixture, _ *conn) {
		c := f.dial(AMQP091)
		c.must("login - " + f.addToken("tim", "/") + "; open /")
		c.call(func() { c.UpdateSecret("eyJh.forged.x", c.hasCause(login.ErrUserChanged)) }, "false "+secretRefused)
		f.expect("refusals", c.refusals, "*")
	}, withUsers)
}

func TestLoginStepIsAbandonedWhenItsConnectionCloses(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		release := f.delayNext("sync")
		c.do("reauthenticate secret")
		c.call(func() { c.Close(nil) })
		release(nil)
		c.expect()

		c, release = f.dial(AMQP091), f.delayNext("sync")
		c.do("login new secret")
		c.call(c.BeginClose)
		f.addUser(auth.Account{Name: "new"})
		release(nil)
		c.expect()
		f.equal("user", c.User(), "")
	}, withUsers)
}

func TestClosedChannelIsPublishedAfterTheLimitWasLoweredToZero(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.openChannel(2)
		f.addUser(auth.Account{Name: "ann", Limits: map[string]int{auth.ChannelsMax: 0}})
		f.equal("usage before", string(f.document(topology.CountKey(1)).Value), `*"channels":{"ann":2}}`)
		c.call(func() { c.ch.Close(nil); c.ch.Release() })
		f.advance(int(usageDelay / time.Millisecond))
		f.equal("usage after", string(f.document(topology.CountKey(1)).Value), `*"channels":{"ann":1}}`)
	}, withUsers)
}

func TestDrainedSendsPendingAppends(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q")
		c.event(func() {
			c.start("publish - q a")
			c.Drained(c.Now())
		})
		c.expect("a accepted")
	})
}

func TestSuspendedChannelCannotBeResumedTwice(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.call(func() {
			resume := c.ch.Suspend()
			resume(c.finished)
			defer func() { f.equal("panic", recover(), "*completed twice*") }()
			resume(c.finished)
		}, "finished")
	})
}

func TestAbandonedOperationIsAuditedOnce(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		records := f.auditRecords()
		c.call(func() {
			done := c.ch.audited(c.Auditor().newRecord("queue.delete", "q"), true, func(error) {})
			c.ch.Close(nil)
			done(nil)
		})
		f.expect("audit log", records(), "ann queue.delete *"+errUnknownResult.Error()+"*")
	})
}

func TestConnectionsAreListedByNameInsteadOfAge(t *testing.T) {
	run(t, func(f *fixture, _ *conn) {
		for i := range 20 {
			f.connect(AMQP091, "ann").socket.Remote = &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 5000 + i*7%20}
		}
		var names []string
		for _, info := range f.b.Connections() {
			names = append(names, info.Name)
		}
		f.equal("connections", len(names), 21)
		f.expect("names", names, slices.Sorted(slices.Values(names))...)
	})
}

func TestRandomRoutingDependsOnTheConfiguredSource(t *testing.T) {
	first := func(seed byte) (n uint64) {
		run(t, func(f *fixture, _ *conn) { n = f.b.forwarder.random.next() },
			func(_ *fixture, o *Options) { o.Rand = rand.NewChaCha8([32]byte{seed}) })
		return n
	}
	n := first(1)
	equal(t, "same number with the same seed, and with another", []bool{first(1) == n, first(2) == n}, "[true false]")
}
