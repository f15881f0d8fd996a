package model

import (
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/model/login"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
	"trine/internal/service/auth/oauth"
	"trine/internal/util/panics"
)

const (
	loginRefused  = "ACCESS_REFUSED - Login was refused using authentication mechanism PLAIN*"
	secretRefused = "NOT_ALLOWED - New secret was refused*"
)

// hasCause returns a done function that notes the error and whether it has a cause.
func (c *conn) hasCause(cause error) func(error) {
	return func(err error) { c.note(errors.Is(err, cause), err) }
}

func TestLoginAcceptsOnlyValidCredentials(t *testing.T) {
	run(t, func(f *fixture, _ *conn) {
		records := f.auditRecords()
		const likeToken = "eyJh.local.x"
		f.put(authtest.Must(auth.PutHashed(auth.Account{Name: "odd", Hash: authtest.Must(auth.HashOf(likeToken, f.b.opts.Rand))})))
		for _, row := range [][3]string{{"ann secret", "ok", "ann"}, {"ann wrong", loginRefused, ""}, {"odd " + likeToken, "ok", "odd"},
			{"ignored " + f.addToken("tim"), "ok", "tim"}, {"ann eyJh.forged.x", loginRefused, ""}} {
			c := f.dial(AMQP091)
			c.do("login "+row[0], row[1])
			f.equal("user, waiting, refusals", []any{c.User(), c.Auth.Waiting(), len(c.refusals) > 0}, []any{row[2], false, row[2] == ""})
		}
		c := f.dial(AMQP091)
		c.call(func() { c.Auth.Login("PLAIN", nil, c.done) }, "SYNTAX_ERROR - *")
		f.expect("audit log", records(), "ann login * denied *", " login * denied unknown secret*", " login * denied SYNTAX_ERROR*")
		f.equal("mechanisms and certificate", c.Auth.Mechanisms()+c.Auth.CertificateUser(), "PLAIN AMQPLAIN ANONYMOUS")

		release, response := f.delayNext("sync"), []byte("\x00new\x00secret")
		c.call(func() { c.Auth.Login("PLAIN", response, c.done); clear(response) })
		f.equal("waiting", c.Auth.Waiting(), true)
		f.put(authtest.User(auth.Account{Name: "new"}))
		release(nil)
		c.expect("ok")
		c.do("open v", "NOT_ALLOWED - vhost v not found")
		c.call(func() { c.OpenVHost("/", func(err error) { c.note(auth.DenialIn(err) != nil, err) }) }, "true NOT_ALLOWED - access to vhost '/' refused*")
		f.expect("audit log", records(), "new vhost.open {vhost v } denied NOT_ALLOWED*", "new vhost.open {vhost / } denied NOT_ALLOWED*")
		f.equal("ready", c.ready, false)
		release = f.delayNext("sync")
		c.do("open /")
		f.put(permit("new", "", "", ".*"))
		release(nil)
		c.expect("ok")
		f.equal("ready, virtual host, next tick", []any{c.ready, c.VHost(), c.tickAt}, "[true / 0]")

		c, release = f.dial(AMQP091), f.delayNext("sync")
		c.do("login ann wrong")
		c.call(func() { c.Shut(c.Now()) })
		release(nil)
		c.expect()
		f.equal("ended", c.ended, true)
	}, withUsers)
}

func TestBackendDecidesAboutLoginAndVirtualHost(t *testing.T) {
	run(t, func(f *fixture, _ *conn) {
		f.dialBackend(AMQP091).do("open /", "NOT_ALLOWED - access to vhost '/' refused*")
		f.dialBackend(AMQP091, "enter v").do("open v", "NOT_ALLOWED - vhost v not found")
		c, release := f.dialBackend(AMQP091, "enter v"), f.delayNext("sync")
		c.do("open v")
		f.put(topology.PutHost("v", topology.HostDoc{}))
		release(nil)
		c.expect("ok")
		var info socket.Client
		c.Tell(&info)
		f.equal("backend and OAuth", []any{f.b.Connections()[1].AuthBackend, info.AuthBackend, f.b.Connections()[1].OAuth, info.OAuth}, "[http http false false]")
		c.script("reauthenticate remote", "ok", "reauthenticate wrong", secretRefused, "update-secret ignored", "ok")
		f.gate.principals["tagged"] = auth.Principal{User: "ann", Identity: &auth.Identity{Backend: "http", Tags: []string{"impersonator"},
			Authorizer: f.gate.principals["remote"].Identity.Authorizer}}
		c.do("reauthenticate tagged", "ok")
		f.equal("new tags", []any{c.Auth.CheckUserID([]byte("bob")), c.Rights().Identity.Tags}, "[<nil> [impersonator]]")
		f.gate.principals["local"] = auth.Principal{User: "ann"}
		c.call(func() { c.Reauthenticate("local", c.hasCause(login.ErrUserChanged)) }, "true "+secretRefused)
		f.gate.allowed = nil
		c.do("reauthenticate remote", secretRefused)

		f.gate.undecided = "enter /"
		c = f.dialBackend(AMQP091)
		c.call(func() { c.OpenVHost("/", c.hasCause(auth.ErrUndecided)) }, "true CONNECTION_FORCED - * could not be checked*")

		c = f.dial(MQTT50)
		attempt := func(password string) func() {
			return func() {
				c.Auth.LoginWithClientID("PLAIN", []byte("\x00ann\x00"+password), "v", "sensor", func(err error) {
					c.note(login.IsRetriable(AsReply(err)), auth.DenialIn(err) == nil && errors.Unwrap(err) != nil, err)
				})
			}
		}
		c.call(attempt("eyJh.password.x"), "false true "+loginRefused) // OAuth is disabled
		f.equal("credentials", nonzero(f.gate.asked), "ClientID:sensor Password:eyJh.password.x User:ann VHost:v")
		f.gate.loginError = auth.ErrBackendUnavailable
		c.call(attempt("remote"), "true true CONNECTION_FORCED - *")
		f.equal("refusals", len(c.refusals), 2)
		f.equal("a redirect is a failed login", login.IsRetriable(wire.Errorf(wire.ConnectionForced, "")), false)
		c.call(func() { c.Auth.Login("OTHER", nil, c.done) }, "COMMAND_INVALID - *")
	}, withUsers)
}

func TestNewSecretReplacesTheRightsOfAConnection(t *testing.T) {
	run(t, func(f *fixture, local *conn) {
		local.script("update-secret ignored", "ok", "reauthenticate secret", "ok", "reauthenticate wrong", secretRefused)
		f.equal("refusals", len(local.refusals), 1)
		local.must("queue q; queue s x-queue-type=stream")
		release := f.delayNext("sync")
		local.do("reauthenticate secret")
		local.BeginClose()
		release(nil)
		local.expect("ok")

		c := f.dial(AMQP10)
		c.must("login - " + f.addToken("tim", "/", "q", "s", "amq.default") + "; open /")
		f.equal("first check of the token's expiry", c.tickAt-c.Now().Mono, 60*core.Second)
		c.openChannel(1)
		p := c.ch.NewPublisher(PublisherOptions{Queue: f.queue("s")})
		write := func() {
			p.Append(core.Append{Records: []core.Record{{}}}, 1, 0, func(_ core.Appended, err error) { c.done(err) })
		}
		c.must("consume q credit=0; publish - q a")
		c.call(write, "ok")
		c.script("update-secret eyJh.forged.x", secretRefused, "update-secret "+f.addToken("tim", "other"), secretRefused)
		c.call(func() { c.UpdateSecret(f.addToken("tom", "/"), c.hasCause(login.ErrUserChanged)) }, "true "+secretRefused)
		f.advance(30_000)
		c.do("reauthenticate "+f.addToken("tim", "/"), "canceled: ACCESS_REFUSED - *", "ok")
		c.do("publish - q b", "ACCESS_REFUSED - *")
		c.call(write, "ACCESS_REFUSED - *")
		c.RecordRefusal("attach", c.ch.CheckPublish(nil, nil))
		f.equal("refusal", c.refusals[len(c.refusals)-1], "* Text:ACCESS_REFUSED - * refused for user 'tim'; *")
		f.equal("the next check is within a minute", c.tickAt-c.Now().Mono, 60*core.Second)
		f.advance(3_599_999)
		c.expect()
		f.advance(1)
		c.expect("CONNECTION_FORCED - " + CredentialExpired)
		f.equal("refusal", c.refusals[len(c.refusals)-1], "*OAuth token has expired; send a new one with PUT /auth/tokens*")

		renewed := &auth.Identity{Name: "ann", Tags: []string{"impersonator"}}
		f.gate.backends, f.gate.principals["old"], f.gate.principals["new"] = true, auth.Principal{User: "ann"}, auth.Principal{User: "ann", Authn: renewed}
		c = f.dial(AMQP091)
		c.must("login ann old; open /; reauthenticate new")
		f.equal("has the new tags", []any{c.Auth.CheckUserID([]byte("bob")), c.Rights().Authn == renewed}, "[<nil> true]")

		c = f.newConn(LocalSpace)
		c.Client = f.b.ConnectLocal(c, c, auth.Principal{User: "tim", Token: &oauth.Token{Scopes: []string{"q"}, Expires: auth.TokenTime(f.node.Now()).Add(time.Hour)}}, "/")
		c.openChannel(1)
		c.script("find q", "q", "find s", "ACCESS_REFUSED - *")
	}, withUsers)
}

func TestClockStepExpiresTokensOfOpenConnections(t *testing.T) {
	for _, protocol := range Protocols {
		run(t, func(f *fixture, withPassword *conn) {
			for _, secondsLeft := range []int{0, 10} {
				c := f.dial(protocol)
				c.must("login - " + f.addToken("tim", "/") + "; open /")
				f.advance(300_000)
				f.node.StepClock(55*time.Minute - time.Duration(secondsLeft)*time.Second)
				for range max(secondsLeft, 1) {
					c.expect()
					f.advance(1000)
				}
				c.expect("CONNECTION_FORCED - " + CredentialExpired)
				f.advance(300_000) // without token connections, the clock is no longer watched
			}
			withPassword.expect()
		}, withUsers)
	}
}

func TestEveryProtocolOpensAVirtualHost(t *testing.T) {
	run(t, func(f *fixture, _ *conn) {
		for p, isMQTT := range map[Protocol]bool{AMQP10: false, Stream: false, MQTT310: true, MQTT50: true} {
			c := f.dial(AMQP091)
			c.SetProtocol(p)
			f.equal("MQTT", p.IsMQTT(), isMQTT)
			c.do("open /", "ok")
		}
	})
}

func TestLimitsCountConnectionsAndChannelsOfAllNodes(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		published := func(want string) {
			t.Helper()
			f.equal("this node's counts", string(f.document(topology.CountKey(1)).Value), want)
		}
		remote := func(counts string) { f.put(core.Change{Key: topology.CountKey(2), Value: []byte(counts)}) }
		refused := func(user, want string) {
			t.Helper()
			c := f.dial(AMQP091)
			c.Auth.LoginTrusted("PLAIN", user)
			c.call(func() { c.OpenVHost("/", c.hasCause(ErrConnectionLimit)) }, "true NOT_ALLOWED - "+want)
			c.disconnect()
		}
		published("")
		f.addUser(auth.Account{Name: "ann", Limits: map[string]int{auth.ConnectionsMax: 3, auth.ChannelsMax: 3}})
		published(`{"users":{"ann":1},"channels":{"ann":1}}`)
		remote(`{"hosts":{"/":1},"users":{"ann":1},"channels":{"ann":1}}`)
		second := f.connect(AMQP10, "ann")
		published(`{"users":{"ann":2},"channels":{"ann":2}}`)
		refused("ann", "*user connection limit (3) is reached")
		_, err := c.OpenChannel(2, nil)
		f.equal("fourth channel", err, "NOT_ALLOWED - * user limit of (3)")
		second.disconnect()
		time.Sleep(usageDelay) // the channel can be released after the connection's count was written
		f.settle()
		published(`{"users":{"ann":1},"channels":{"ann":1}}`)
		for range 2 {
			c.openChannel(2)
			c.event(c.ch.Release)
			f.settle()
			published(`{"users":{"ann":1},"channels":{"ann":2}}`)
			time.Sleep(usageDelay)
			f.settle()
			published(`{"users":{"ann":1},"channels":{"ann":1}}`)
		}
		c.openChannel(2)
		published(`{"users":{"ann":1},"channels":{"ann":2}}`)
		stream := f.connect(Stream, "ann") // its channel does not count
		published(`{"users":{"ann":2},"channels":{"ann":2}}`)
		stream.disconnect()
		mqtt := f.connect(MQTT311, "ann")
		token := f.dial(AMQP091)
		token.must("login - " + f.addToken("ann", "/") + "; open /")
		token.openChannel(1)

		f.put(f.hostLimit("/", topology.ConnectionsMax, new(4)))
		published(`{"hosts":{"/":3},"users":{"ann":2},"channels":{"ann":2}}`)
		refused("", "*connection limit (4) is reached")
		remote(`{"hosts":{"/":9},"users":"invalid"}`)
		slow := f.delayNext("put")
		f.connect(AMQP091, "").disconnect()
		mqtt.disconnect()
		f.calls("")
		slow(nil)
		f.called("put", "no-wait:true")
		published(`{"hosts":{"/":2},"users":{"ann":1},"channels":{"ann":2}}`)
		f.failNext("put", failure(core.Unavailable))
		token.disconnect()
		remote(`{"hosts":{"/":3}}`)
		published(`{"hosts":{"/":1},"users":{"ann":1},"channels":{"ann":2}}`)
		f.node.Rejoin(true)
		f.settle()
		published(`{"hosts":{"/":1},"users":{"ann":1},"channels":{"ann":2}}`)
		f.put(core.Change{Key: topology.CountKey(2)})

		f.b.SetLimits(Options{ConnsMax: 2})
		f.connect(AMQP091, "")
		refused("", "*node connection limit (2) is reached")
		f.b.SetLimits(Options{ConnsMax: -1})
		refused("", "*node connection limit (0) is reached")
		f.b.SetLimits(Options{})
		f.addUser(auth.Account{Name: "none", Limits: map[string]int{auth.ConnectionsMax: 0}})
		refused("none", "*user connection limit (0) is reached")
	}, withUsers)
}

func TestBrokerClosesConnectionsWithAReason(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		dismissed, shut := f.connect(AMQP091, "ann"), f.connect(AMQP091, "ann")
		f.equal("found", []bool{f.b.CloseConnection("other", "bye"), f.b.CloseConnection(c.Name(), "bye"), f.b.CloseConnection(c.Name(), "bye")},
			"[false true false]")
		c.expect("CONNECTION_FORCED - bye")
		dismissed.call(func() { dismissed.Dismiss("go") }, "CONNECTION_FORCED - go")
		dismissed.call(func() { dismissed.BeginClose(); dismissed.Dismiss("again"); dismissed.Close(dismissed.finished) }, "finished")
		shut.call(func() { shut.Shut(shut.Now()) }, "CONNECTION_FORCED - *'shutdown'")
		f.log.Messages()
		for err, logged := range map[error]string{nil: "", io.ErrUnexpectedEOF: "", io.ErrClosedPipe: "connection lost"} {
			c = f.connect(AMQP091, "ann")
			c.call(func() { c.Closed(c.Now(), err) })
			c.gone = true
			f.equal(fmt.Sprint("log after ", err), f.log.Messages(), logged)
		}
	})
}

func TestPanicWithoutTheLockEndsOnlyItsConnection(t *testing.T) {
	panics.Contain(true)
	defer panics.Contain(false)
	run(t, func(f *fixture, bystander *conn) {
		f.admin.must("queue small x-queue-type=stream; queue large x-queue-type=stream; publish - small a; publish - large a size=40000")
		for _, stream := range []string{"small", "large"} {
			c := f.connect(AMQP091, "ann")
			c.read(stream, ReadOptions{Start: fromFirst.Start, Filter: func(*Entry) bool { panic(stream) }})
			f.equal("ended by the filter of "+stream, c.ended, true)
		}
		for _, command := range []string{"login ann eyJh.panic.x", "open panic", "reauthenticate panic"} {
			c := f.dial(AMQP091)
			if command != "login ann eyJh.panic.x" {
				c = f.dialBackend(AMQP091)
			}
			c.do(command)
			f.equal("ended by "+command, c.ended, true)
		}
		bystander.do("publish - small b", "b accepted")
	}, withUsers)
}
