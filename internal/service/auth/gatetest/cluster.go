package gatetest

import (
	"net"
	"net/netip"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/socket"
	"trine/internal/service/auth"
)

// Cluster is the metadata that one gate reads. Its callbacks run before the call returns, so a test never waits.
// It is not safe for concurrent use.
type Cluster struct {
	front.Cluster // nil; only Watch, Sync and Put are implemented

	Gate   *auth.Gate
	Puts   [][]core.Change // the arguments of all calls of Put since Reset
	Errors []error         // the next calls of Put fail with these

	t        *testing.T
	keys     map[string]bool
	revision core.Revision
	changed  func([]core.Document)
}

// New returns a cluster without users and rules. It hashes a password, so use Reset between the cases of a table.
func New(t *testing.T, o auth.Options) *Cluster {
	t.Helper()
	c := &Cluster{t: t, keys: map[string]bool{}}
	o.NoGuest = true
	var err error
	if c.Gate, err = auth.New(c, o); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Gate.Close)
	c.Reset()
	return c
}

// Watch implements front.Cluster for the gate.
func (c *Cluster) Watch(_ string, changed func([]core.Document)) { c.changed = changed }

// Sync implements front.Cluster.
func (c *Cluster) Sync(done func(error)) { done(nil) }

// Put implements front.Cluster. It ignores the expected revisions; use Errors to cause a conflict.
func (c *Cluster) Put(changes []core.Change, done func(core.Revision, error)) {
	c.Puts = append(c.Puts, changes)
	if len(c.Errors) > 0 {
		err := c.Errors[0]
		c.Errors = c.Errors[1:]
		done(0, err)
		return
	}
	c.apply(changes...)
	done(c.revision, nil)
}

func (c *Cluster) apply(changes ...core.Change) {
	c.revision++
	var documents []core.Document
	for _, change := range changes {
		c.keys[change.Key] = true
		documents = append(documents, core.Document{Key: change.Key, Value: change.Value, Revision: c.revision})
	}
	c.changed(documents)
}

// Reset deletes all users and rules, and clears Puts and Errors.
func (c *Cluster) Reset() {
	var deletions []core.Change
	for key := range c.keys {
		deletions = append(deletions, core.Change{Key: key})
	}
	c.apply(deletions...)
	clear(c.keys)
	c.Puts, c.Errors = nil, nil
}

// Store applies the result of a function such as auth.Permit. The change does not appear in Puts.
func (c *Cluster) Store(change core.Change, err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
	c.apply(change)
}

// AddUser creates a user without a password.
func (c *Cluster) AddUser(name string, tags ...string) {
	c.t.Helper()
	c.Store(auth.PutHashed(auth.Account{Name: name, Tags: tags}))
}

// From returns a connection from an IP address. No socket is involved.
func From(ip string) socket.Info {
	return socket.Info{ID: 1, Local: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1000},
		Remote: net.TCPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(ip), 40000))}
}
