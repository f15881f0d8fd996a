package model

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
	"trine/internal/service/auth/oauth"
)

// testGate is a real gate, except that the test decides who logs in with a token or through a backend. A token's scopes
// are the names that it may use.
type testGate struct {
	*auth.Gate
	backends   bool
	principals map[string]auth.Principal // by password or token
	loginError error
	asked      auth.Credentials
	checks     atomic.Int64
	turn       chan struct{} // see answerQuestion

	mu        sync.Mutex
	allowed   []string // the questions that the backend allows, such as "read queue q"
	undecided string   // a question that it fails to answer
}

// withUsers adds the local user ann, who has all permissions in the default virtual host.
func withUsers(f *fixture, o *Options) {
	f.gate = &testGate{Gate: authtest.Must(auth.New(f.node.Cluster(), auth.Options{HashCost: auth.MinHashCost, NoGuest: true})), principals: map[string]auth.Principal{},
		turn: make(chan struct{})}
	f.t.Cleanup(f.gate.Close)
	f.t.Cleanup(func() { close(f.gate.turn) })
	o.Gate = f.gate
	f.addUser(auth.Account{Name: "ann"})
}

func (f *fixture) addUser(a auth.Account) { f.put(authtest.User(a), permit(a.Name, ".*", ".*", ".*")) }

func permit(user, configure, write, read string) core.Change {
	return authtest.Must(auth.Permit(user, "/", auth.Permission{Configure: configure, Write: write, Read: read}))
}

func (g *testGate) HasBackends() bool { return g.backends }

func (g *testGate) Authenticate(ctx context.Context, c auth.Credentials, i socket.Info) (auth.Principal, error) {
	g.asked = c
	return g.LoginToken(ctx, c.Password, i)
}

func (g *testGate) LoginToken(_ context.Context, token string, i socket.Info) (auth.Principal, error) {
	if strings.Contains(token, "panic") {
		panic(token)
	}
	if p, ok := g.principals[token]; ok {
		p.Addr = auth.Addr(i)
		return p, g.loginError
	}
	return auth.Principal{}, auth.Refusal("unknown secret")
}

func (g *testGate) MayEnter(p auth.Principal, vhost string) bool {
	return p.Token != nil && slices.Contains(p.Token.Scopes, vhost) || g.Gate.MayEnter(p, vhost)
}

func (g *testGate) Check(p auth.Principal, needs ...auth.Need) error {
	if g.checks.Add(1); needs[0].Resource.Name == "panic" {
		panic(needs)
	}
	if p.Token != nil && slices.Contains(p.Token.Scopes, needs[0].Resource.Name) {
		return nil
	}
	return g.Gate.Check(p, needs...)
}

// answerQuestion lets one waiting call of Allows proceed, and reports whether there was one. If the backend answered by
// itself, the order of goroutines would decide whether the check that asks it is pending.
func (g *testGate) answerQuestion() bool {
	select {
	case g.turn <- struct{}{}:
		return true
	default:
		return false
	}
}

// Allows implements auth.Decider.
func (g *testGate) Allows(_ context.Context, q auth.Question) (bool, error) {
	<-g.turn
	g.mu.Lock()
	defer g.mu.Unlock()
	text := strings.TrimSpace(strings.Join([]string{q.Permission, q.Resource, q.Name, q.RoutingKey}, " "))
	if text == "" {
		text = "enter " + q.VHost
	}
	if text == g.undecided {
		return false, errors.New("backend is down")
	}
	return slices.Contains(g.allowed, text), nil
}

// dialBackend returns a connection of ann, whose rights come from a backend that allows only the given questions.
func (f *fixture) dialBackend(p Protocol, allowed ...string) *conn {
	f.t.Helper()
	f.gate.backends, f.gate.allowed = true, allowed
	f.gate.principals["remote"] = auth.Principal{User: "ann",
		Identity: &auth.Identity{Name: "ann", Backend: "http", Authorizer: auth.NewDecisionCache(f.gate, 0).Delegate(nil)}}
	c := f.dial(p)
	c.do("login ann remote", "ok")
	return c
}

func (f *fixture) connectBackend(p Protocol, allowed ...string) *conn {
	f.t.Helper()
	c := f.dialBackend(p, slices.Concat(allowed, []string{"enter /"})...)
	c.do("open /", "ok")
	c.openChannel(1)
	return c
}

// addToken returns a token that is valid for an hour.
func (f *fixture) addToken(user string, scopes ...string) string {
	text := fmt.Sprintf("eyJh.%d.x", len(f.gate.principals))
	f.gate.principals[text] = auth.Principal{User: user, Token: &oauth.Token{Name: user, Scopes: scopes, Expires: auth.TokenTime(f.node.Now()).Add(time.Hour)}}
	return text
}

// The permissions are those in RabbitMQ's documentation of access control.
func TestEachOperationRequiresExactlyItsPermissions(t *testing.T) {
	long := strings.Repeat("k", wire.ShortMax)
	run(t, func(f *fixture, _ *conn) {
		f.admin.must("queue q; queue old; exchange x direct; exchange old direct; bind x q k; bind amq.topic q #")
		for _, row := range [][3]string{
			{"queue new", "configure queue new", "created new"},
			{"temporary t", "configure queue t", "t"},
			{"queue d x-dead-letter-exchange=x", "configure queue d, read queue d, write exchange x", "created d"},
			{"queue e x-dead-letter-exchange=amq.topic", "configure queue e, read queue e, write exchange amq.topic, write topic amq.topic #", "created e"},
			{"queue f x-dead-letter-exchange=amq.topic x-dead-letter-routing-key=k",
				"configure queue f, read queue f, write exchange amq.topic, write topic amq.topic k", "created f"},
			{"inspect q", "configure queue q", "q: *"}, {"describe q", "configure queue q", "q: *"},
			{"find q", "read queue q", "q"}, {"purge q", "read queue q", "0"}, {"delete old", "configure queue old", "0"},
			{"target-queue q", "write exchange amq.default", "q"}, {"target-exchange x", "write exchange x", "ok"},
			{"exchange y direct", "configure exchange y", "ok"}, {"exchange y - passive", "configure exchange y", "ok"},
			{"exchange z direct alternate-exchange=amq.topic x-dead-letter-routing-key=k",
				"configure exchange z, read exchange z, write exchange amq.topic, write topic amq.topic #", "ok"},
			{"delete-exchange old", "configure exchange old", "ok"},
			{"bind x q new", "write queue q, read exchange x", "ok"},
			{"bindings x q new", "write queue q, read exchange x", "1 bindings"},
			{"bind amq.topic q a.b", "write queue q, read exchange amq.topic, read topic amq.topic a.b", "ok"},
			{"unbind amq.topic q a.b", "write queue q, read exchange amq.topic, read topic amq.topic a.b", "ok"},
			{"bind x amq.topic new to-exchange", "write exchange amq.topic, read exchange x, write topic amq.topic #", "ok"},
			{"publish x k a", "write exchange x", "a accepted"},
			{"publish amq.topic k b CC=c,d", "write exchange amq.topic, write topic amq.topic k, write topic amq.topic c, write topic amq.topic d", "b accepted"},
			{"publish amq.topic k c CC=c,d other-protocol",
				"write exchange amq.topic, write topic amq.topic k, write topic amq.topic c, write topic amq.topic d", "c accepted"},
			{"publish amq.topic " + long + " d other-protocol x-mqtt-topic=" + long + "/end",
				"write exchange amq.topic, write topic amq.topic " + long + ", write topic amq.topic " + long + ".end", "d accepted"},
			{"reply-queue", "", ReplyQueue + ".*"},
		} {
			needs := strings.Split(row[1], ", ")
			for i, need := range needs[:min(len(needs), len(row[1]))] {
				c := f.connectBackend(AMQP091, slices.Delete(slices.Clone(needs), i, i+1)...)
				c.do(row[0], "ACCESS_REFUSED - "+strings.Fields(need)[0]+" access to * refused for user 'ann'")
				c.disconnect()
			}
			f.connectBackend(AMQP091, needs...).do(row[0], row[2])
		}
		f.stored("q", "a b c d")
		f.connectBackend(AMQP091, "write exchange x").do("publish x k e other-protocol CC="+strings.Repeat("k,", 257), "PRECONDITION_FAILED - message has 257*")

		c := f.connectBackend(AMQP091, "write queue q", "read exchange late")
		release := f.delayNext("sync")
		c.do("bind late q k")
		f.admin.must("exchange late topic")
		release(nil)
		c.expect("ACCESS_REFUSED - read access to topic 'k'*")

		f.gate.undecided = "write exchange x"
		f.connectBackend(AMQP091).do("publish x k f", "ACCESS_REFUSED - * could not be checked*")
		f.connectBackend(AMQP10).do("publish x k f", "INTERNAL_ERROR - * could not be checked*")
		c = f.connectBackend(AMQP091, "write exchange amq.default")
		c.call(func() { c.start("publish x k g; publish - q h"); c.p.Close() })
		f.stored("q", "a b c d")
	}, withUsers)
}

func TestLostPermissionsTakeEffectAtOnce(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q; queue kept; queue s x-queue-type=stream; consume q; consume q get; subscribe s; consume kept")
		c.cs.opts.Authorize = func() error { return wire.Errorf(wire.InternalError, "undecided") }
		c.must("consume kept")
		c.cs.opts.Authorize = func() error { return c.Rights().May(acl.Write, auth.Exchange, "x") }
		c.send("reply-queue")
		c.must("consume " + c.take()[0])
		p := c.ch.NewPublisher(PublisherOptions{Queue: f.queue("s")})
		write := func() {
			p.Append(core.Append{Records: []core.Record{{}}}, 1, 0, func(_ core.Appended, err error) { c.done(err) })
		}
		check := func(exchange, key string) error { return c.ch.CheckPublish([]byte(exchange), []byte(key)) }
		c.call(write, "ok")
		checks := f.gate.checks.Load()
		c.call(write, "ok")
		f.equal("checks of an unchanged permission", f.gate.checks.Load(), checks)
		f.put(authtest.Must(auth.PermitTopic(auth.Topic{User: "ann", Tenant: "/", Exchange: "amq.topic", Write: "^a$"})))
		f.equal("CheckPublish", []error{check("amq.topic", "a"), check("none", "b"), check("amq.topic", "b")}, "[<nil> <nil> ACCESS_REFUSED - *]")
		f.put(permit("ann", "", "", "^kept$"))
		c.expect("canceled: ACCESS_REFUSED - read access to queue 'q'*", "canceled: ACCESS_REFUSED - read access to queue 's'*",
			"canceled: ACCESS_REFUSED - write access to exchange 'x'*")
		c.call(write, "ACCESS_REFUSED - write access to queue 's'*")
		c.do("publish - q a", "ACCESS_REFUSED - write access*")
		c.RecordRefusal("basic.publish", check("none", ""))
		c.RecordRefusal("", errors.New("bad frame"))
		f.expect("refusals", c.refusals, "Asked:basic.publish Remedy:* Text:ACCESS_REFUSED - * refused for user 'ann' User:ann",
			"Asked:connection Text:bad frame User:ann")
		f.put(permit("ann", "", "", "^other$"))
		c.expect("canceled: ACCESS_REFUSED - read access to queue 'kept'*")
		f.admin.do("find q", "q")
		f.connect(AMQP091, "").do("find q", "q")

		c = f.connectBackend(Stream)
		p = c.ch.NewPublisher(PublisherOptions{Queue: f.queue("s")})
		c.call(write, "ok") // the backend has allowed the declaration, and has yet to decide again
		c.call(write, "ACCESS_REFUSED - *")
	}, withUsers)
}

func TestConnectionsEndWithTheirUserOrVirtualHost(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		f.addUser(auth.Account{Name: "bob"})
		bob, token := f.connect(AMQP091, "bob"), f.dial(AMQP091)
		token.must("login - " + f.addToken("ann", "/") + "; open /")
		backend := f.connectBackend(AMQP091)
		f.put(authtest.User(auth.Account{Name: "ann", Tags: []string{"monitoring"}}))
		c.expect()
		f.put(authtest.User(auth.Account{Name: "bob", Disabled: true}))
		bob.expect("CONNECTION_FORCED - user 'bob' is disabled")
		c.expect()
		f.put(auth.RemoveUser("ann"))
		c.expect("CONNECTION_FORCED - user 'ann' is deleted")
		token.expect()
		backend.expect()

		var deleted []string
		f.b.OnVHostDeleted(func(name string) { deleted = append(deleted, name) })
		f.put(topology.PutHost("v", topology.HostDoc{}))
		c = f.dial(AMQP091)
		c.Auth.LoginTrusted("PLAIN", "")
		c.must("open v")
		c.openChannel(1)
		c.must("queue q durable")
		f.put(f.hostRemoval("v")...)
		c.expect("CONNECTION_FORCED - vhost 'v' is down")
		token.expect()
		f.equal("deleted virtual hosts and their queues", []any{deleted, f.b.view.QueueCount("v")}, "[[v] 0]")
	}, withUsers)
}

func TestPropertiesOfAMessageAreChecked(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		f.addUser(auth.Account{Name: "proxy", Tags: []string{"impersonator"}})
		from := func(user string) *wire.Fields { return &wire.Fields{Flags: wire.HasUserID, UserID: []byte(user)} }
		expiring := func(ms string) *wire.Fields { return &wire.Fields{Flags: wire.HasExpiration, Expiration: []byte(ms)} }
		for i, err := range []error{c.Limits.CheckSize(10), c.CheckProperties(&wire.Fields{}), c.CheckProperties(from("ann")), c.CheckProperties(expiring("5")),
			f.connect(AMQP091, "proxy").CheckProperties(from("bob")), f.connect(AMQP091, "").CheckProperties(from("bob"))} {
			f.equal(fmt.Sprint("valid message ", i), err, nil)
		}
		f.equal("size", c.Limits.CheckSize(11), "PRECONDITION_FAILED - message size 11 is larger than configured max size 10")
		f.equal("user", c.CheckProperties(from("bob")), "PRECONDITION_FAILED - user_id property set to 'bob'*")
		f.equal("expiration", c.CheckProperties(expiring("soon")), "PRECONDITION_FAILED - invalid expiration*")
	}, withUsers, func(_ *fixture, o *Options) { o.MessageMax = 10 })
}

func TestPermissionChangeDuringACheckOfConsumersRepeatsIt(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q; consume q")
		checks := 0
		c.cs.opts.Authorize = func() error {
			if checks++; checks == 1 {
				f.b.rightsChanged()
				f.b.rightsChanged()
			}
			return nil
		}
		f.b.rightsChanged()
		f.settle()
		f.equal("checks", checks, 2)
	})
}
