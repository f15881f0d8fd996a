package auth_test

import (
	"context"
	"crypto/rand"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"github.com/xdg-go/scram"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/service/auth"
)

var _ acl.Gate = (*auth.Gate)(nil)

func from(addr string) socket.Info {
	return socket.Info{ID: 1, Local: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 5672},
		Remote: net.TCPAddrFromAddrPort(netip.MustParseAddrPort(addr))}
}

var (
	near = from("127.0.0.1:40000")
	far  = from("10.1.2.3:40000")
)

// opened gives a gate over a broker in memory, which knows its users.
func opened(t *testing.T, o auth.Options) (*auth.Gate, *fronttest.Broker) {
	b := fronttest.New()
	t.Cleanup(b.Close)
	o.HashCost = auth.MinHashCost
	g, err := auth.New(b.Cluster(), o)
	if err != nil {
		t.Fatal(err)
	}
	b.Idle()
	return g, b
}

func put(t *testing.T, b *fronttest.Broker, cs ...core.Change) {
	t.Helper()
	b.Cluster().Put(cs, func(_ core.Revision, err error) {
		if err != nil {
			t.Error(err)
		}
	})
	b.Idle()
}

func user(t *testing.T, name, password string) core.Change {
	t.Helper()
	c, err := auth.PutUser(auth.Account{Name: name, Tags: []string{"monitoring"}}, password, auth.MinHashCost, rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestGuestMayComeFromThisMachineOnly(t *testing.T) {
	g, _ := opened(t, auth.Options{})
	for _, c := range []struct {
		user, password string
		info           socket.Info
		kind           core.Kind
	}{
		{"guest", "guest", near, core.OK},
		{"guest", "guest", from("[::1]:1"), core.OK},
		{"guest", "guest", from("[::ffff:127.0.0.1]:1"), core.OK},
		{"guest", "guest", far, core.Denied}, // although it called 127.0.0.1
		{"guest", "guest", socket.Info{Remote: &net.UnixAddr{Name: "x"}}, core.Denied},
		{"guest", "Guest", near, core.Denied},
		{"guest", "", near, core.Denied},
		{"", "", near, core.Denied},
		{"nobody", "guest", near, core.Denied},
	} {
		if err := g.Login(c.user, c.password, c.info); core.KindOf(err) != c.kind {
			t.Errorf("%q with %q from %v: %v", c.user, c.password, c.info.Remote, err)
		}
	}
	if a, ok := g.Account("guest"); !ok || a.Super || a.Tags[0] != "administrator" {
		t.Errorf("guest is %+v", a)
	}
	if !g.MayEnter(local("guest"), "/") || g.MayEnter(local("nobody"), "/") {
		t.Error("guest alone may enter")
	}
}

func TestWhatIsConfiguredReplacesWhatIsInstalled(t *testing.T) {
	g, _ := opened(t, auth.Options{LoopbackUsers: []string{}, Anonymous: []netip.Prefix{}})
	if err := g.Login("guest", "guest", far); err != nil {
		t.Errorf("guest may come from everywhere: %v", err)
	}
	if _, err := g.Anonymous(near); core.KindOf(err) != core.Denied {
		t.Errorf("a name is needed everywhere: %v", err)
	}
	g, _ = opened(t, auth.Options{NoGuest: true})
	if err := g.Login("guest", "guest", near); core.KindOf(err) != core.Denied {
		t.Errorf("there is no guest: %v", err)
	}
	p, err := g.Anonymous(near)
	if err != nil || g.Check(p, auth.Need{Resource: auth.Resource{Type: auth.Queue, Name: "t"}, Op: auth.Create}) != nil {
		t.Errorf("no name is needed from this machine: %v", err)
	}
	if _, err := g.Anonymous(far); core.KindOf(err) != core.Denied {
		t.Errorf("a name is needed from elsewhere: %v", err)
	}
}

func TestUsersComeAndGoWithTheirDocuments(t *testing.T) {
	g, b := opened(t, auth.Options{})
	before := g.Revision()
	put(t, b, user(t, "ann", "one"))
	if g.Revision() == before {
		t.Error("the revision did not rise")
	}
	login := func(name, password string, want core.Kind) {
		t.Helper()
		for range 2 { // the second is recognised
			if err := g.Login(name, password, far); core.KindOf(err) != want {
				t.Errorf("%s with %s: %v", name, password, err)
			}
		}
	}
	login("ann", "one", core.OK)
	login("ann", "two", core.Denied)
	put(t, b, user(t, "ann", "two"))
	login("ann", "one", core.Denied)
	login("ann", "two", core.OK)
	put(t, b, auth.RemoveUser("ann"))
	login("ann", "two", core.Denied)
	put(t, b, user(t, "ann", "two"))
	login("ann", "two", core.OK)
	login("ann", "one", core.Denied)

	put(t, b, auth.RemoveUser("guest"))
	if err := g.Login("guest", "guest", near); core.KindOf(err) != core.Denied {
		t.Errorf("guest was removed: %v", err)
	}
	if _, err := auth.PutUser(auth.Account{Name: "x"}, "", auth.MinHashCost, rand.Reader); core.KindOf(err) != core.Invalid {
		t.Errorf("an empty password: %v", err)
	}
}

func TestNoPasswordIsKept(t *testing.T) {
	c := user(t, "ann", "correct horse")
	if strings.Contains(string(c.Value), "horse") {
		t.Error("the password stands in the document")
	}
	if d := user(t, "ann", "correct horse"); string(c.Value) == string(d.Value) {
		t.Error("two users with one password look alike")
	}
}

func TestPermissionsDecideWhatAUserMay(t *testing.T) {
	g, b := opened(t, auth.Options{})
	permit, err := auth.Permit("ann", "/", auth.Permission{Configure: "^ann", Write: ".*", Read: "^ann"})
	if err != nil {
		t.Fatal(err)
	}
	put(t, b, user(t, "ann", "one"), permit)
	ann := auth.Principal{User: "ann", Addr: auth.Addr(far)}
	queue := auth.Resource{Type: auth.Queue, Tenant: "/", Name: "ann.q"}
	other := auth.Resource{Type: auth.Exchange, Tenant: "/", Name: "other"}
	if err := g.Check(ann, auth.Need{Resource: queue, Op: auth.Create}, auth.Need{Resource: other, Op: auth.Write}); err != nil {
		t.Error(err)
	}
	err = g.Check(ann, auth.Need{Resource: queue, Op: auth.Write}, auth.Need{Resource: other, Op: auth.Read})
	if core.KindOf(err) != core.Denied || !strings.Contains(err.Error(), `read exchange "other"`) {
		t.Errorf("each of several must pass: %v", err)
	}
	if !g.MayEnter(local("ann"), "/") || g.MayEnter(local("ann"), "second") {
		t.Error("ann may enter one tenant")
	}
	put(t, b, auth.Forbid("ann", "/"))
	if g.MayEnter(local("ann"), "/") || g.Check(ann, auth.Need{Resource: queue, Op: auth.Read}) == nil {
		t.Error("ann may do nothing any more")
	}
}

func TestSCRAMConversations(t *testing.T) {
	g, b := opened(t, auth.Options{})
	put(t, b, user(t, "ann", "one"))
	for _, c := range []struct {
		user, password, for_ string
		info                 socket.Info
		ok                   bool
	}{
		{"ann", "one", "", far, true}, {"ann", "one", "ann", far, true}, {"ann", "two", "", far, false},
		{"bob", "one", "", far, false}, {"ann", "one", "root", far, false},
		{"guest", "guest", "", near, true}, {"guest", "guest", "", far, false},
	} {
		for i, hash := range []scram.HashGeneratorFcn{scram.SHA256, scram.SHA512} {
			client, err := hash.NewClient(c.user, c.password, c.for_)
			if err != nil {
				t.Fatal(err)
			}
			conv, err := g.Conversation(auth.Mechanisms[i], c.info)
			if err != nil {
				t.Fatal(err)
			}
			p, err := talk(client.NewConversation(), conv)
			if (err == nil) != c.ok || c.ok && p.User != c.user {
				t.Errorf("%s: %+v: %v, %v", auth.Mechanisms[i], c, p, err)
			}
		}
	}
	if _, err := g.Conversation("SCRAM-SHA-1", near); core.KindOf(err) != core.Invalid {
		t.Errorf("an unknown mechanism: %v", err)
	}
	half, _ := g.Conversation(auth.Mechanisms[0], near)
	if _, err := half.Step("n,,n=guest,r=abc"); err != nil {
		t.Error(err)
	}
	if _, err := half.Principal(); core.KindOf(err) != core.Denied {
		t.Errorf("half a conversation gives %v", err)
	}
}

// talk carries a conversation to its end.
func talk(client *scram.ClientConversation, server *auth.Conversation) (auth.Principal, error) {
	said := ""
	for !server.Done() {
		asked, err := client.Step(said)
		if err != nil {
			return auth.Principal{}, err
		}
		if said, err = server.Step(asked); err != nil {
			return auth.Principal{}, err
		}
	}
	return server.Principal()
}

// TestAUserWhoIsNotThereLooksLikeOneWhoIs: the first answer of a SCRAM conversation
// gives nobody away, and is the same again.
func TestAUserWhoIsNotThereLooksLikeOneWhoIs(t *testing.T) {
	g, _ := opened(t, auth.Options{})
	salt := func(user string) string {
		c, err := g.Conversation(auth.Mechanisms[0], far)
		if err != nil {
			t.Fatal(err)
		}
		answer, err := c.Step("n,,n=" + user + ",r=abc")
		if err != nil {
			t.Fatal(err)
		}
		_, rest, _ := strings.Cut(answer, ",")
		return rest // salt and iterations
	}
	if first, again := salt("nobody"), salt("nobody"); first != again || first == salt("another") {
		t.Error("users who are not there can be told from others")
	}
}

// mute is a cluster whose catalog says nothing until it is told to.
type mute struct {
	front.Cluster
	mu    sync.Mutex
	watch func([]core.Document)
	syncs []func(error)
	puts  []core.Change
}

func (m *mute) Watch(_ string, changed func([]core.Document)) { m.watch = changed }

func (m *mute) Sync(done func(error)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.syncs = append(m.syncs, done)
}

func (m *mute) Put(cs []core.Change, _ func(core.Revision, error)) { m.puts = append(m.puts, cs...) }

func (m *mute) answer(err error) {
	m.mu.Lock()
	syncs := m.syncs
	m.syncs = nil
	m.mu.Unlock()
	for _, done := range syncs {
		done(err)
	}
}

func TestNobodyEntersBeforeTheUsersAreKnown(t *testing.T) {
	m := &mute{}
	g, err := auth.New(m, auth.Options{HashCost: auth.MinHashCost})
	if err != nil {
		t.Fatal(err)
	}
	closed := func() {
		t.Helper()
		if err := g.Login("guest", "guest", near); core.KindOf(err) != core.Unavailable {
			t.Errorf("login: %v", err)
		}
		if _, err := g.Anonymous(near); core.KindOf(err) != core.Unavailable {
			t.Errorf("anonymous: %v", err)
		}
		if _, err := g.Conversation(auth.Mechanisms[0], near); core.KindOf(err) != core.Unavailable {
			t.Errorf("conversation: %v", err)
		}
		if err := g.Check(auth.Principal{}); core.KindOf(err) != core.Unavailable || g.MayEnter(local("guest"), "/") {
			t.Errorf("check: %v", err)
		}
	}
	closed()
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if err := g.Await(ctx); core.KindOf(err) != core.Unavailable || g.Ready() {
		t.Errorf("await: %v", err)
	}
	m.answer(&core.Error{Op: "sync", Kind: core.NoLeader})
	closed() // which asked again
	m.answer(nil)
	if err := g.Await(context.Background()); err != nil {
		t.Error(err)
	}
	if err := g.Login("guest", "guest", near); err != nil {
		t.Error(err)
	}
	if len(m.puts) != 1 || m.puts[0].Key != "gate/installed" || m.puts[0].Expect != core.NoRevision {
		t.Errorf("that there are no users is not kept: %v", m.puts)
	}

	m = &mute{}
	if g, err = auth.New(m, auth.Options{HashCost: auth.MinHashCost}); err != nil {
		t.Fatal(err)
	}
	m.watch([]core.Document{{Key: "gate/installed", Value: []byte(`{"v":1}`)}})
	if err := g.Login("guest", "guest", near); err != nil {
		t.Errorf("a node that is alone knows its own copy: %v", err)
	}
}

// local returns a local user who connects from this machine.
func local(name string) auth.Principal { return auth.Principal{User: name, Addr: netip.IPv6Loopback()} }
