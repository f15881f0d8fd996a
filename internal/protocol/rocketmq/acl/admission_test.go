package acl

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
)

func sendTo(topic, user string) testRequest {
	return testRequest{user: user, code: wire.SendMessageV2, fields: "b=" + topic, body: "message"}
}

// audited returns and removes a connection's audit records, each as "USER OPERATION OUTCOME".
func (c *client) audited() (texts []string) {
	for _, r := range c.wire.records {
		texts = append(texts, fmt.Sprint(r.User, " ", r.Operation, " ", r.Outcome))
	}
	c.wire.records = nil
	return texts
}

func TestRequestNeedsAValidSignature(t *testing.T) {
	n := newNode(t)
	n.addUser(auth.Account{Name: "ann"})
	n.addUser(auth.Account{Name: "local"})
	n.addUser(auth.Account{Name: "disabled", Disabled: true})
	n.addUser(auth.Account{Name: "blocked"})
	n.Store(core.Change{Key: "gate/blocked/blocked", Value: []byte(`{"v":1}`)})
	const failed = "check signature failed."
	for _, row := range []struct {
		request testRequest
		remark  string // empty if it is admitted
	}{
		{testRequest{user: "ann", fields: "topic=t", body: "body"}, ""},
		{testRequest{}, "username cannot be null."},
		{testRequest{user: "unknown"}, failed},
		{testRequest{user: "ann", password: "wrong"}, failed},
		{testRequest{user: "ann", fields: "topic=t", unsigned: "topic=u"}, failed},
		{testRequest{user: "ann", suffix: "!"}, failed},
		{testRequest{user: "local"}, failed},
		{testRequest{user: "disabled"}, "User:disabled is disabled."},
		{testRequest{user: "blocked"}, "User:blocked is disabled."},
		{testRequest{user: "disabled", password: "wrong"}, failed},

		// Only the Go client may leave its token unsigned.
		{testRequest{user: "ann", fields: "SecurityToken=token"}, ""},
		{testRequest{user: "ann", unsigned: "SecurityToken=token"}, failed},
		{testRequest{user: "ann", language: "GO", fields: "SecurityToken=token"}, ""},
		{testRequest{user: "ann", language: "GO", unsigned: "SecurityToken=token"}, ""},
		{testRequest{user: "ann", language: "GO", unsigned: "SecurityToken=token", password: "wrong"}, failed},
	} {
		c, code, records := n.connect("10.0.0.1"), wire.NoPermission, 1
		if row.request.code = wire.TopicRoute; row.remark == "" {
			code, records = wire.Success, 0
		}
		c.expect(row.request, code, row.remark)
		if got := c.wire.records; len(got) != records || records > 0 && got[0].User != row.request.user {
			t.Errorf("%+v: got the audit records %+v, want %d failed logins", row.request, got, records)
		}
		if code == wire.Success && c.guard.User() != row.request.user {
			t.Errorf("%+v: got the user %q", row.request, c.guard.User())
		}
	}
}

func TestMissingPermissionIsExplainedAndRecorded(t *testing.T) {
	n := newNode(t)
	n.resetUsers()
	n.AddRules("allow shopper read topic orders", "deny shopper write topic orders", "deny ANONYMOUS write topic orders")
	c := n.connect("127.0.0.2")
	c.expect(sendTo("orders", "shopper"), wire.NoPermission,
		`User:shopper has no permission to access Topic:orders from 127.0.0.2, the decision is deny. Trine: user "shopper" may not write to topic "orders"`)
	c.expect(testRequest{user: "shopper", code: wire.PullMessage, fields: "topic=orders consumerGroup=g"}, wire.NoPermission,
		"User:shopper has no permission to access Group:g from 127.0.0.2, no matched policies.")
	c.expect(sendTo("orders", ""), wire.NoPermission, "Anonymous client has no permission to access Topic:orders")
	c.expect(testRequest{user: "shopper", code: wire.HeartBeat, body: "{"}, wire.NoPermission, "parse authorization context error.")
	c.expect(testRequest{user: "shopper", code: wire.DeleteUser, fields: "username=ops"}, wire.NoPermission, "access Cluster:main")
	if got, want := c.audited(), []string{"shopper user.delete denied"}; !slices.Equal(got, want) {
		t.Errorf("got the audit records %q, want %q", got, want)
	}
	if got := c.wire.refusals; len(got) != 5 || got[1].Remedy.Command != "trine acl allow shopper --group g" {
		t.Errorf("got the refusals %+v, want five, and a remedy for the group", got)
	}
}

func TestPermissionToPublishDoesNotAllowQueryingMessages(t *testing.T) {
	n := newNode(t)
	for operation, code := range map[string]int{"write": wire.NoPermission, "read": wire.Success, "describe": wire.Success, "all": wire.Success} {
		n.resetUsers()
		n.AddRules("allow shopper " + operation + " topic orders")
		c := n.connect("10.0.0.1")
		c.expect(testRequest{user: "shopper", code: wire.QueryMessage, fields: "topic=orders"}, code, "")
		c.expect(testRequest{user: "shopper", code: wire.MaxOffset, fields: "topic=orders"}, wire.Success, "")
	}
	n.AddRules("allow shopper read topic orders", "deny shopper describe topic orders")
	n.connect("10.0.0.1").expect(testRequest{user: "shopper", code: wire.QueryMessage, fields: "topic=orders"}, wire.NoPermission, "the decision is deny")
}

func TestRefusalIsCheckedAgainWithCurrentMetadata(t *testing.T) {
	n := newNode(t)
	n.resetUsers()
	c := n.connect("10.0.0.1")
	for i, row := range []struct {
		user      string
		meanwhile func()
		code      int
	}{
		{"shopper", func() {}, wire.NoPermission},
		{"shopper", func() { n.AddRules("allow shopper write topic other") }, wire.NoPermission},
		{"shopper", func() { n.AddRules("allow * write topic orders") }, wire.Success},
		{"new", func() { n.addUser(auth.Account{Name: "new"}) }, wire.Success},
	} {
		c.send(sendTo("orders", row.user))
		row.meanwhile()
		n.settle()
		if got := c.response(); got.Code != row.code || c.syncs != i+1 {
			t.Errorf("row %d: got %d %q after %d waits, want %d after %d", i, got.Code, got.Remark, c.syncs, row.code, i+1)
		}
	}
}

func TestConnectionKeepsAtMostOneSmallRefusedRequest(t *testing.T) {
	n := newNode(t)
	n.resetUsers()
	sized := func(size int) testRequest {
		r := sendTo("orders", "shopper")
		r.body += strings.Repeat("x", size-len(r.frame()))
		return r
	}
	for _, row := range []struct {
		request testRequest
		syncs   int
	}{{sized(againBytesMax), 1}, {sized(againBytesMax + 1), 0}, {sendTo("orders", ""), 0}} {
		c := n.connect("10.0.0.1")
		if c.expect(row.request, wire.NoPermission, ""); c.syncs != row.syncs {
			t.Errorf("%d bytes from %q: got %d waits, want %d", len(row.request.frame()), row.request.user, c.syncs, row.syncs)
		}
	}

	c := n.connect("10.0.0.1")
	c.send(sendTo("first", "shopper"))
	c.send(sendTo("second", "shopper"))
	for _, topic := range []string{"Topic:second", "Topic:first"} {
		if got := c.response(); !strings.Contains(string(got.Remark), topic) {
			t.Errorf("got %q, want the refusal of %s", got.Remark, topic)
		}
		n.settle()
	}
}

// knownWire is a connection that another protocol has authenticated.
type knownWire struct {
	*testWire
	who   auth.Principal
	err   error
	calls int
}

func (w *knownWire) Principal() (auth.Principal, error) {
	w.calls++
	return w.who, w.err
}

func TestKnownConnectionIsIdentifiedOnlyWhenNecessary(t *testing.T) {
	n := newNode(t)
	n.resetUsers()
	n.AddRules("allow shopper write topic orders")
	shopper, anonymous := auth.Principal{User: "shopper"}, auth.Principal{Addr: netip.MustParseAddr("127.0.0.1")}
	for _, row := range []struct {
		wire        knownWire
		topic       string
		code, calls int // for two requests
	}{
		{knownWire{who: shopper}, "orders", wire.Success, 2},
		{knownWire{who: shopper}, "other", wire.NoPermission, 2}, // not again after the wait, because nothing has changed
		{knownWire{who: anonymous}, "other", wire.Success, 1},    // no rule restricts it
		{knownWire{err: &core.Error{Kind: core.Unavailable}}, "orders", wire.ServiceNotAvailable, 2},
	} {
		c := n.connect("10.0.0.1")
		row.wire.testWire, c.W = c.wire, &row.wire
		c.expect(sendTo(row.topic, ""), row.code, "")
		c.expect(sendTo(row.topic, ""), row.code, "")
		if row.wire.calls != row.calls {
			t.Errorf("%q to %s: identified %d times, want %d", row.wire.who.User, row.topic, row.wire.calls, row.calls)
		}
	}
}

func TestAnonymousRequestsDoNotShareRightsWithSignedOnes(t *testing.T) {
	n := newNode(t)
	n.resetUsers()
	c := n.connect("127.0.0.1")
	c.expect(sendTo("orders", ""), wire.Success, "")
	c.expect(sendTo("orders", "shopper"), wire.NoPermission, "User:shopper")
	c.expect(sendTo("orders", ""), wire.Success, "")
	if d := n.server.Later(&c.guard)("orders", auth.Write); d != nil || c.guard.User() != "" {
		t.Errorf("got the user %q and %v, want the anonymous client", c.guard.User(), d)
	}
	for _, code := range userAdminCodes {
		c.expect(testRequest{code: code}, wire.NoPermission, "authenticate as an administrator")
	}
	n.AddRules("deny ANONYMOUS write topic orders")
	c.expect(sendTo("orders", ""), wire.NoPermission, "the decision is deny")
}

func TestLaterCheckUsesTheSenderAndTheCurrentRules(t *testing.T) {
	n := newNode(t)
	n.resetUsers()
	c := n.connect("10.0.0.1")
	c.expect(testRequest{user: "shopper", code: wire.EndTransaction}, wire.Success, "")
	later := n.server.Later(&c.guard)
	c.expect(sendTo("orders", "root"), wire.Success, "")
	n.AddRules("allow shopper write topic orders")
	if allowed, denied := later("orders", auth.Write), later("other", auth.Write); allowed != nil || denied == nil {
		t.Errorf("got %v and %v, want only the topic orders to be allowed", allowed, denied)
	}
	for _, row := range []struct {
		ops    []auth.Op
		denied auth.Op
	}{{[]auth.Op{auth.Write, auth.Read}, ""}, {[]auth.Op{auth.Read, auth.Write}, ""}, {[]auth.Op{auth.Read, auth.Delete}, auth.Delete}} {
		d := n.server.Denial(auth.Principal{User: "shopper"}, auth.Queue, "orders", row.ops...)
		if (d == nil) != (row.denied == "") || d != nil && d.Need.Op != row.denied {
			t.Errorf("one of %v: got %v, want the denial of %q", row.ops, d, row.denied)
		}
	}
}

func TestNodeWithoutGateAllowsEverythingButHasNoUsers(t *testing.T) {
	n := &node{t: t, server: New(nil, Options{})}
	c := n.connect("10.0.0.1")
	c.expect(sendTo("orders", "unknown"), wire.Success, "")
	c.expect(testRequest{code: wire.ListUsers}, wire.NotSupported, "user management is not available")
	if d := n.server.Later(&c.guard)("orders", auth.Write); d != nil {
		t.Error(d)
	}
}

func TestGuardReusesItsMemoryAndKeepsNoRequestBytes(t *testing.T) {
	n := newNode(t)
	n.resetUsers()
	c := n.connect("10.0.0.1")
	for range 10 {
		c.expect(sendTo("orders", "root"), wire.Success, "")
	}
	if g := &c.guard; len(g.needs) != 1 || len(g.fields) != 2 || g.fields[0].Value != nil {
		t.Errorf("got the permissions %v and the fields %q, want room for one request", g.needs, g.fields)
	}
}
