package acl

import (
	"cmp"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha1" //nolint:gosec // RocketMQ signs requests with HMAC-SHA1
	"encoding/base64"
	"encoding/binary"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"trine/internal/core"
	"trine/internal/front/audit"
	"trine/internal/front/events"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/request"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
	"trine/internal/service/auth/authtest"
)

// password is that of all users that a test creates directly.
const password = "first-password"

// userWithPassword is computed once, because hashing a password is slow.
var userWithPassword = sync.OnceValues(func() (core.Change, error) {
	return auth.PutUser(auth.Account{Name: "template"}, password, auth.MinHashCost, rand.Reader)
})

// node is a Server with its users and rules. Deferred work runs only when the test calls settle.
type node struct {
	*authtest.Cluster
	t        *testing.T
	server   *Server
	deferred []func()
}

func newNode(t *testing.T) *node {
	n := &node{Cluster: authtest.NewCluster(t, auth.Options{LoopbackUsers: []string{"local"}}), t: t}
	n.server = New(n.Cluster, Options{Gate: n.Gate, Cluster: "main",
		Aside: func(do func(core.Now)) { n.deferred = append(n.deferred, func() { do(core.Now{}) }) }})
	return n
}

func (n *node) settle() {
	for len(n.deferred) > 0 {
		do := n.deferred[0]
		n.deferred = n.deferred[1:]
		do()
	}
}

// addUser creates a user with the common password.
func (n *node) addUser(a auth.Account) {
	n.t.Helper()
	change, err := userWithPassword()
	change.Key = auth.RemoveUser(a.Name).Key
	n.Store(authtest.Must(change, err))
	n.Store(authtest.Must(n.Gate.Snapshot().AlterUser(a.Name, func(stored *auth.Account) { *stored = a })))
}

// resetUsers leaves the administrator root, the user ops who may alter the cluster, and shopper who may do nothing.
func (n *node) resetUsers() {
	n.t.Helper()
	n.Reset()
	n.addUser(auth.Account{Name: "root", Tags: []string{auth.AdministratorTag}})
	n.addUser(auth.Account{Name: "ops"})
	n.addUser(auth.Account{Name: "shopper"})
	n.Store(authtest.Must(auth.PutRules("operators", []auth.Rule{{Effect: auth.Allow, Principals: []string{"ops"},
		Types: []auth.Type{auth.Cluster}, Pattern: auth.Pattern{Kind: auth.Any}, Ops: []auth.Op{auth.Alter}}})))
}

// testWire records what a connection reports to operators.
type testWire struct {
	*socket.Socketless
	log      audit.Log
	records  []audit.Record
	refusals []events.Refusal
}

func (w *testWire) AuditLog() (*audit.Log, string) { return &w.log, "rocketmq" }
func (w *testWire) Refused(r events.Refusal)       { w.refusals = append(w.refusals, r) }

// client is a connection that is served as by the front end. Any admitted request of another package succeeds.
type client struct {
	remoting.Conn
	node  *node
	wire  *testWire
	guard Guard
	syncs int // how often it has waited for current metadata
}

func (n *node) connect(ip string) *client {
	c := &client{node: n, wire: &testWire{Socketless: socket.NewSocketless(authtest.From(ip), func() core.Now { return core.Now{} })}}
	c.wire.log.Subscribe(func(r audit.Record) { c.wire.records = append(c.wire.records, r) })
	c.Begin(c.wire, c, func(done func(error)) {
		c.syncs++
		n.deferred = append(n.deferred, func() { done(nil) })
	})
	return c
}

func (c *client) EndTurn(core.Now) {}

// rows has this package's requests, and those of other packages that the tests send.
var rows = append([]request.Row[Handler]{
	{Code: wire.SendMessageV2, Permission: request.Permission{{Source: request.SendHeader, Type: auth.Queue, Op: auth.Write}}},
	{Code: wire.PullMessage, Permission: request.Consume},
	{Code: wire.HeartBeat, Permission: request.InBody(auth.Read)},
	{Code: wire.EndTransaction, Permission: request.LoginOnly},
	{Code: wire.TopicRoute, Permission: request.LoginOnly},
	{Code: wire.MaxOffset, Permission: request.Topic("topic", auth.Describe)},
	{Code: wire.QueryMessage, Permission: request.LoginOnly.And(request.MessageQuery, "topic", auth.Describe)},
}, Requests...)

func (c *client) Serve(core.Now) {
	var row request.Row[Handler]
	if i := slices.IndexFunc(rows, func(r request.Row[Handler]) bool { return r.Code == c.Cmd.Code }); i >= 0 {
		row = rows[i]
	}
	if !c.May && !c.node.server.Admit(&c.guard, &c.Conn, row.Permission, row.Audit) {
		return
	}
	if c.May = true; row.Handler == nil {
		c.OK()
		return
	}
	c.Audit(row.Audit, c.guard.User())
	c.node.server.Serve(row.Handler, &c.Conn, "broker-a")
}

// testRequest is signed if it has a user. Its fields have the form "name=value name=value".
type testRequest struct {
	user         string
	code         int
	fields, body string

	language string // the default is JAVA
	password string // the default is the common one
	unsigned string // fields that are added or replaced after signing
	suffix   string // is appended to the signature
}

func parseFields(text string) map[string]string {
	fields := map[string]string{}
	for _, f := range strings.Fields(text) {
		name, value, _ := strings.Cut(f, "=")
		fields[name] = value
	}
	return fields
}

func (r testRequest) frame() []byte {
	fields := parseFields(r.fields)
	if r.user != "" {
		fields["AccessKey"] = r.user
		mac := hmac.New(sha1.New, []byte(cmp.Or(r.password, password)))
		for _, name := range slices.Sorted(maps.Keys(fields)) {
			mac.Write([]byte(fields[name]))
		}
		mac.Write([]byte(r.body))
		fields["Signature"] = base64.StdEncoding.EncodeToString(mac.Sum(nil)) + r.suffix
	}
	maps.Copy(fields, parseFields(r.unsigned))
	header := wire.Encode(map[string]any{"code": r.code, "language": cmp.Or(r.language, "JAVA"), "version": wire.ProtocolVersion, "extFields": fields})
	frame := binary.BigEndian.AppendUint32(nil, uint32(4+len(header)+len(r.body)))
	return slices.Concat(binary.BigEndian.AppendUint32(frame, uint32(len(header))), header, []byte(r.body))
}

func (c *client) send(r testRequest) {
	c.node.t.Helper()
	if err := c.Feed(core.Now{}, r.frame()); err != nil {
		c.node.t.Fatal(err)
	}
}

// response removes and returns the only response that has arrived.
func (c *client) response() *wire.Command {
	c.node.t.Helper()
	out, response := c.wire.Out(), &wire.Command{}
	if size, err := wire.FrameSize(out.B); err != nil || size != len(out.B) || response.Parse(out.B) != nil {
		c.node.t.Fatalf("got %q, want exactly one response", out.B)
	}
	out.B = nil
	return response
}

// expect sends a request, and checks the code and a part of the remark of its response.
func (c *client) expect(r testRequest, code int, remark string) *wire.Command {
	c.node.t.Helper()
	c.send(r)
	c.node.settle()
	got := c.response()
	if got.Code != code || !strings.Contains(string(got.Remark), remark) {
		c.node.t.Errorf("request %d of %q with %.200s %.200s: got %d %q, want %d %q", r.code, r.user, r.fields, r.body, got.Code, got.Remark, code, remark)
	}
	return got
}

// admin sends a request as root, and returns the body of its successful response.
func (n *node) admin(code int, fields, body string) string {
	n.t.Helper()
	return string(n.connect("10.0.0.1").expect(testRequest{user: "root", code: code, fields: fields, body: body}, wire.Success, "").Body)
}

// refuses checks that a request fails and changes nothing.
func (n *node) refuses(r testRequest, code int, remark string) {
	n.t.Helper()
	n.Puts = nil
	if n.connect("10.0.0.1").expect(r, code, remark); len(n.Puts) > 0 {
		n.t.Errorf("request %d with %.200s %.200s has changed %d entries", r.code, r.fields, r.body, len(n.Puts[0]))
	}
}
