package auth

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/binary"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/xdg-go/scram"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/events"
	"trine/internal/front/socket"
	"trine/internal/service/auth/oauth"
)

// Options are what a gate is told. Zero fields take the defaults.
type Options struct {
	NoGuest       bool           // the user guest is not there as installed
	LoopbackUsers []string       // who may come from this machine only; nil: guest; empty: nobody
	Anonymous     []netip.Prefix // where no name is needed; nil: this machine; empty: nowhere
	Rand          io.Reader      // nil: crypto/rand's
	Log           *slog.Logger
	OAuth         *oauth.Verifier // nil: OAuth tokens are refused
	Chain         Chain
	Clock         func() core.Now // nil: the system clock
	HashCost      HashCost
	RemoteClients bool // other machines can reach a listener that accepts logins

	// AnonymousLikeGuest limits Anonymous to the clients that could also log in as guest with the default password.
	AnonymousLikeGuest bool
}

// Loopback is this machine's own addresses.
var Loopback = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8"),
	netip.MustParsePrefix("::1/128")}

// Gate is one node's gate. Its methods may be called from any goroutine.
type Gate struct {
	cluster front.Cluster
	clock   func() core.Now
	log     *slog.Logger
	secret  [sha256.Size]byte // of this run: keys seen, and the salts of users who are not there
	nobody  *account          // keys of no password: a user who is not there costs as much
	derives chan struct{}     // a token for each password that is hashed at a time

	verifier *oauth.Verifier
	chain    Chain
	backends map[string]*backendCache // the external ones, by name

	now      atomic.Pointer[Snapshot]
	revision atomic.Uint64
	known    chan struct{} // closed once users are known
	knows    sync.Once
	asking   atomic.Bool
	pending  atomic.Bool // the first user is being created

	defaultPassword defaultPassword

	mu   sync.Mutex // guards seen, and book where the loop of the node writes it
	book *book
	seen map[string][sha256.Size]byte    // of users: the password that was right last, keyed
	told []func(user string, there bool) // called for each user that is made, changed or removed
	hear []func()                        // called after each change of users, rules and permissions

	onBlock []func()
}

// New begins to watch the catalog's users and rules.
func New(c front.Cluster, o Options) (*Gate, error) {
	if o.Rand == nil {
		o.Rand = rand.Reader
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Clock == nil {
		o.Clock = front.SystemClock()
	}
	g := &Gate{cluster: c, clock: o.Clock, log: o.Log, verifier: o.OAuth, book: newBook(), known: make(chan struct{}),
		seen:            map[string][sha256.Size]byte{},
		defaultPassword: defaultPassword{remote: o.RemoteClients, changed: make(chan struct{}, 1)},
		derives:         make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2))}
	if _, err := io.ReadFull(o.Rand, g.secret[:]); err != nil {
		return nil, &core.Error{Op: "generate secret", Kind: core.Unavailable, Err: err}
	}
	err := g.useChain(o.Chain)
	if err != nil {
		return nil, err
	}
	g.book.hashCost, g.book.acceptsTokens = o.HashCost, o.OAuth != nil
	g.nobody, err = newDecoyAccount(string(g.secret[:]), o.HashCost, o.Rand)
	if err != nil {
		return nil, err
	}
	if !o.NoGuest {
		guest, err := newAccount(Account{Tags: []string{AdministratorTag}}, guestName, o.HashCost, o.Rand)
		if err != nil {
			return nil, err
		}
		g.book.install(guest)
	}
	g.book.near, g.book.from, g.book.clock = o.LoopbackUsers, o.Anonymous, o.Clock
	if o.LoopbackUsers == nil {
		g.book.near = []string{guestName}
	}
	if o.Anonymous == nil {
		g.book.from = Loopback
	}
	if g.book.likeGuest = o.AnonymousLikeGuest; o.AnonymousLikeGuest && !g.chain.AcceptsLocalUsers() {
		g.book.from = nil
	}
	g.now.Store(g.book.snapshot())
	c.Watch(prefix, g.changed)
	g.ask()
	return g, nil
}

// changed runs on the node's loop.
func (g *Gate) changed(ds []core.Document) {
	if len(ds) == 0 {
		return
	}
	g.mu.Lock()
	before := g.Snapshot()
	for _, d := range ds {
		if err := g.book.apply(d); err != nil {
			g.log.Error("failed to read a user or access rule from the cluster metadata", "key", d.Key, "err", err)
		}
		if user, isUser := strings.CutPrefix(d.Key, userPrefix); isUser && d.Value == nil {
			delete(g.seen, user)
		}
	}
	g.book.revocations = g.book.revocations.with(ds, g.Now())
	s := g.book.snapshot()
	tell, hear := g.told, g.hear
	g.mu.Unlock()
	g.now.Store(s)
	g.revision.Add(1)
	g.learn()
	g.enforce(ds)
	g.defaultPassword.recheck()
	for _, d := range ds {
		if user, is := strings.CutPrefix(d.Key, userPrefix); is {
			was, now := before.AccountID(user), s.AccountID(user)
			for _, fn := range tell {
				if was != "" && now != "" && was != now { // a node that catches up gets the deletion and the creation together
					fn(user, false)
				}
				fn(user, s.users[user] != nil)
			}
		}
	}
	for _, fn := range hear {
		fn()
	}
}

// OnChange asks to be told, on the node's loop, when decisions may have changed.
func (g *Gate) OnChange(fn func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.hear = append(g.hear, fn)
}

// OnUser asks to be told, on the node's loop, of each user that is made, changed or
// removed.
func (g *Gate) OnUser(fn func(user string, there bool)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.told = append(g.told, fn)
}

func (g *Gate) learn() { g.knows.Do(func() { close(g.known) }) }

// Ready says whether this node knows its users.
func (g *Gate) Ready() bool {
	select {
	case <-g.known:
		return true
	default:
		return false
	}
}

// Await waits until this node knows its users, or until ctx ends.
func (g *Gate) Await(ctx context.Context) error {
	select {
	case <-g.known:
		return nil
	case <-ctx.Done():
		return &core.Error{Op: "load users", Kind: core.Unavailable, Err: ctx.Err()}
	}
}

// ask finds out that there are no users and rules: a catalog that has some says so
// by itself. From then on a document says that there are none, so that a node that
// is alone later knows it by its own copy.
func (g *Gate) ask() {
	if g.Ready() || !g.asking.CompareAndSwap(false, true) {
		return
	}
	g.cluster.Sync(func(err error) {
		g.asking.Store(false)
		if err != nil || g.Ready() {
			return
		}
		g.revision.Add(1)
		g.learn()
		g.cluster.Put([]core.Change{{Key: installedKey, Expect: core.NoRevision,
			Value: encode(map[string]int{"v": documentVersion})}}, func(core.Revision, error) {})
	})
}

// Revision rises with every change, for those who keep answers.
func (g *Gate) Revision() uint64 { return g.revision.Load() }

// Snapshot gives what decisions rest on now.
func (g *Gate) Snapshot() *Snapshot { return g.now.Load() }

// Check asks for all that a request needs: nil, Denied for the first that may not be,
// or Unavailable while this node does not know its users.
func (g *Gate) Check(p Principal, needs ...Need) error {
	if err := g.waits("check"); err != nil {
		return err
	}
	return g.Snapshot().Check(p, needs...)
}

func (g *Gate) waits(op string) error {
	if g.pending.Load() && g.Snapshot().onlyDefaultUser() {
		return failure(op, "", core.Unavailable, "the first user has not been created yet")
	}
	if g.Ready() {
		return nil
	}
	g.ask()
	return failure(op, "", core.Unavailable, "this node has not loaded the user database yet; retry shortly")
}

// Login checks the password of a local user. The error is Denied if it is wrong, or if the user may not connect from
// that address. If the gate HasBackends, use Authenticate instead.
func (g *Gate) Login(user, password string, i socket.Info) error {
	if err := g.waits("log in"); err != nil {
		return err
	}
	s := g.Snapshot()
	a := s.users[user]
	right := g.right(user, password, a)
	if a == nil || !right {
		return failure("log in", user, core.Denied, invalidCredentials)
	}
	return g.admitLocalPassword(s, Principal{User: user, Addr: Addr(i)})
}

// Admit lets in a user whom something else than a password has shown, a certificate:
// Denied where there is none of that name, or where the user may not come from there.
func (g *Gate) Admit(user string, i socket.Info) error {
	if err := g.waits("log in"); err != nil {
		return err
	}
	s := g.Snapshot()
	if user == "" || s.users[user] == nil || !g.usesLocalPermissions() {
		return failure("log in", user, core.Denied, string(NoUser))
	}
	return s.comes(Principal{User: user, Addr: Addr(i)})
}

// comes refuses a user who may not come from there.
func (s *Snapshot) comes(p Principal) error {
	if d, known := s.known(&p); !known {
		return failure("log in", p.User, core.Denied, string(d.Why))
	}
	return nil
}

// right checks a password. What was right before is recognised without hashing it
// again, so that all clients can come back at once after a failure.
func (g *Gate) right(user, password string, a *account) bool {
	k, hash := g.nobody.SHA256, scram.SHA256
	var mark [sha256.Size]byte
	if a != nil {
		if mark = g.mark(user, password, a); g.verified(user, mark) {
			return true
		}
		switch {
		case a.SHA256 != nil:
			k = a.SHA256
		case a.Hash == nil && a.SHA512 != nil:
			k, hash = a.SHA512, scram.SHA512
		}
	}
	g.derives <- struct{}{}
	if a != nil && g.verified(user, mark) { // by another login while this one was waiting
		<-g.derives
		return true
	}
	ok := k.is(hash, password)
	if left := g.nobody.SHA256.Iterations - k.Iterations; left > 0 { // the response time must not reveal whether the user exists
		_, _ = derive(hash, password, k.Salt, left)
	}
	<-g.derives
	if a != nil && k == g.nobody.SHA256 {
		ok = a.Hash != nil && password != "" && a.Hash.is(password)
	}
	if !ok || a == nil {
		return false
	}
	g.mu.Lock()
	g.seen[user] = mark
	g.mu.Unlock()
	return true
}

// verified reports whether a user has already logged in with the password of a mark.
func (g *Gate) verified(user string, mark [sha256.Size]byte) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	seen, there := g.seen[user]
	return there && subtle.ConstantTimeCompare(seen[:], mark[:]) == 1
}

// mark ties a password to the user and to what was kept of the one that was right.
func (g *Gate) mark(user, password string, a *account) (m [sha256.Size]byte) {
	parts := [][]byte{[]byte(user), nil, nil, nil, []byte(password)}
	switch {
	case a.SHA256 != nil:
		parts[1], parts[2] = a.SHA256.Stored, a.SHA256.Salt
	case a.Hash != nil:
		parts[3] = a.Hash.Salted
	case a.SHA512 != nil:
		parts[1], parts[2] = a.SHA512.Stored, a.SHA512.Salt
	}
	h := hmac.New(sha256.New, g.secret[:])
	for _, part := range parts {
		var n [8]byte
		binary.BigEndian.PutUint64(n[:], uint64(len(part)))
		h.Write(n[:])
		h.Write(part)
	}
	h.Sum(m[:0])
	return m
}

// Anonymous gives the principal for one who gives no name: Denied where a name is
// needed.
func (g *Gate) Anonymous(i socket.Info) (Principal, error) {
	if err := g.waits("log in"); err != nil {
		return Principal{}, err
	}
	p := Principal{Addr: Addr(i)}
	if !g.Snapshot().mayBeAnonymous(p.Addr) {
		why := events.LoginRequired + ClientIP(p.Addr).String() + " is not in --anonymous-from"
		if g.Snapshot().likeGuest {
			why += " (with like-guest, anonymous access lasts only while guest:guest can log in)"
		} else if ClientIP(p.Addr) != p.Addr {
			why += " (a proxied client does not count as localhost)"
		}
		return Principal{}, failure("log in", "", core.Denied, why)
	}
	return p, nil
}

// Account gives what is known of a user.
func (g *Gate) Account(name string) (Account, bool) { return g.Snapshot().Account(name) }

// Addr gives the client's address; the zero Addr, which no host fits, where it has
// none. It never returns a loopback address for a proxied client; use ClientIP to show the result.
func Addr(i socket.Info) netip.Addr {
	if t, ok := i.Remote.(*net.TCPAddr); ok {
		a := t.AddrPort().Addr().Unmap()
		if i.Proxied && a.IsLoopback() {
			return loopbackAlias(a)
		}
		return a
	}
	return netip.Addr{}
}
