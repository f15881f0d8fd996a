package authtest

import (
	"cmp"
	"context"
	"crypto/rand"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/service/auth"
)

// Open returns the gate of a new cluster, which is ready for logins. Its default hash cost is the minimum.
func Open(t testing.TB, o auth.Options) (*auth.Gate, *Metadata) {
	o.HashCost = cmp.Or(o.HashCost, auth.MinHashCost)
	m := NewMetadata(t)
	g := Must(auth.New(m, o))
	t.Cleanup(g.Close)
	m.Puts, m.Syncs = nil, 0
	return g, m
}

// Cluster is a gate with its metadata.
type Cluster struct {
	*Metadata
	Gate *auth.Gate
}

// NewCluster returns a cluster without users and rules. Use Reset between the cases of a table.
func NewCluster(t testing.TB, o auth.Options) *Cluster {
	o.NoGuest = true
	g, m := Open(t, o)
	return &Cluster{m, g}
}

// AddUser creates a user without a password.
func (c *Cluster) AddUser(name string, tags ...string) {
	c.t.Helper()
	c.Store(Must(auth.PutHashed(auth.Account{Name: name, Tags: tags})))
}

// From returns a connection from an IP address. No socket is involved.
func From(ip string) socket.Info {
	return socket.Info{ID: 1, Local: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1000},
		Remote: net.TCPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(ip), 40000))}
}

// Password is the password of the accounts from User.
const Password = "secret"

// User returns the change that stores an account with only the hash of Password, which is cheap to compute.
func User(a auth.Account) core.Change {
	a.Hash = Must(auth.HashOf(Password, rand.Reader))
	return Must(auth.PutHashed(a))
}

// Behavior is how a Directory treats all users.
type Behavior struct {
	Groups  []string // each group is also a tag
	Recheck bool
	Err     error
	Delay   time.Duration
}

// DirectoryPassword is the only password that a Directory accepts.
const DirectoryPassword = "directory"

// Directory is an auth.Backend that knows every username.
type Directory struct {
	mu       sync.Mutex
	behavior Behavior
	calls    []string
}

// Chain returns a chain that asks the local users first, and then d as the backend ldap.
func (d *Directory) Chain() auth.Chain {
	c := Must(auth.ParseChain(map[string]string{"auth_backends.1": auth.Internal, "auth_backends.2": auth.LDAPBackend}))
	c.Backends = map[string]auth.BackendOptions{auth.LDAPBackend: {Backend: d}}
	return c
}

// Set changes the behavior of the calls that begin later.
func (d *Directory) Set(b Behavior) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.behavior = b
}

// Calls returns the calls since it was last called, such as "authenticate ann, lookup ann".
func (d *Directory) Calls() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	calls := strings.Join(d.calls, ", ")
	d.calls = nil
	return calls
}

// Call records a call, and delays it or lets it fail.
func (d *Directory) Call(ctx context.Context, words ...string) (Behavior, error) {
	d.mu.Lock()
	d.calls = append(d.calls, strings.Join(slices.DeleteFunc(words, func(w string) bool { return w == "" }), " "))
	b := d.behavior
	d.mu.Unlock()
	if b.Delay > 0 {
		select {
		case <-time.After(b.Delay):
		case <-ctx.Done():
			return b, ctx.Err()
		}
	}
	return b, b.Err
}

// Authenticate implements auth.Backend.
func (d *Directory) Authenticate(ctx context.Context, c auth.Credentials) (*auth.Identity, error) {
	id, err := d.identify(ctx, c.User, "authenticate", c.User, c.VHost, c.ClientID)
	if err == nil && c.Password != DirectoryPassword && !c.Certificate {
		return nil, auth.Refusal("invalid credentials")
	}
	return id, err
}

// Lookup implements auth.Backend.
func (d *Directory) Lookup(ctx context.Context, user string) (*auth.Identity, error) {
	return d.identify(ctx, user, "lookup", user)
}

func (d *Directory) identify(ctx context.Context, user string, call ...string) (*auth.Identity, error) {
	b, err := d.Call(ctx, call...)
	if err != nil {
		return nil, err
	}
	return &auth.Identity{Name: user, Tags: b.Groups, Groups: b.Groups, Recheck: b.Recheck, Detail: "found by " + call[0]}, nil
}

// Authorize implements auth.Backend.
func (d *Directory) Authorize(id *auth.Identity) { id.Tags = id.Groups }
