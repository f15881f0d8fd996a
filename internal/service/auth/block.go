package auth

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"trine/internal/core"
	"trine/internal/front"
)

// The keys of these documents end with a name as [NameMatches] understands it.
const (
	blockPrefix  = "gate/blocked/"
	logoutPrefix = "gate/logout/"
)

const (
	blocksMax           = 10_000
	blockedNameBytesMax = 1024
)

// IsBlocked is the reason for refusing a user whom [Gate.Block] has cut off.
const IsBlocked Reason = "user is blocked"

// BlockedUser is a name whose users may do nothing.
type BlockedUser struct {
	Name  string     `json:"name"`
	Since core.Stamp `json:"since"`
	By    string     `json:"by"` // the administrator
}

type blockDocument struct {
	V     int        `json:"v"`
	Since core.Stamp `json:"since"`
	By    string     `json:"by"`
}

// revocations are the blocks and the forced logouts. A Snapshot's are immutable.
type revocations struct {
	blocks  map[string]BlockedUser // by name
	logouts map[string]logout      // by name

	blocked   map[userKey]bool
	loggedOut map[userKey]int64 // the latest logout.At
}

// with returns the revocations after a change of the cluster metadata.
func (r revocations) with(ds []core.Document, now time.Time) revocations {
	if !slices.ContainsFunc(ds, func(d core.Document) bool { _, ok := revokedName(d); return ok }) {
		return r
	}
	next := revocations{map[string]BlockedUser{}, map[string]logout{}, map[userKey]bool{}, map[userKey]int64{}}
	maps.Copy(next.blocks, r.blocks)
	maps.Copy(next.logouts, r.logouts)
	for _, d := range ds {
		if name, ok := strings.CutPrefix(d.Key, blockPrefix); ok {
			if delete(next.blocks, name); d.Value != nil {
				var b blockDocument
				_ = json.Unmarshal(d.Value, &b) // an unreadable block also applies
				next.blocks[name] = BlockedUser{name, b.Since, b.By}
			}
		} else if name, ok := strings.CutPrefix(d.Key, logoutPrefix); ok {
			if delete(next.logouts, name); d.Value != nil {
				next.logouts[name] = readLogout(d, now)
			}
		}
	}
	for name := range next.blocks {
		for _, key := range selectedBy(name) {
			next.blocked[key] = true
		}
	}
	for name, l := range next.logouts {
		for _, key := range selectedBy(name) {
			next.loggedOut[key] = max(next.loggedOut[key], l.At)
		}
	}
	return next
}

// revokedName returns the name in the key of a block or a logout.
func revokedName(d core.Document) (string, bool) {
	if name, ok := strings.CutPrefix(d.Key, blockPrefix); ok {
		return name, true
	}
	return strings.CutPrefix(d.Key, logoutPrefix)
}

// Blocked reports whether a user is blocked. backend is the result of [Principal.AuditBackend].
func (s *Snapshot) Blocked(backend, user string) bool {
	return len(s.blocked) > 0 && user != "" && s.blocked[keyOf(backend, user)]
}

// Blocked is [Snapshot.Blocked] for the current snapshot.
func (g *Gate) Blocked(backend, user string) bool { return g.Snapshot().Blocked(backend, user) }

// BlockedUsers returns the blocks, sorted by name.
func (s *Snapshot) BlockedUsers() []BlockedUser {
	return slices.SortedFunc(maps.Values(s.blocks), func(a, b BlockedUser) int { return cmp.Compare(a.Name, b.Name) })
}

// Block refuses the users that a name selects until Unblock, and ends their console sessions permanently. It returns
// once that holds on every node. The caller must have checked that by is an administrator.
func (g *Gate) Block(ctx context.Context, name string, by Principal) error {
	wasAdministrator := g.Snapshot().IsAdministrator(by)
	return front.AwaitUpdate(ctx, g.cluster, func(tx *front.Tx) error {
		readStanding(tx, by.User) // of two administrators who block each other, one must remain
		if s := g.Snapshot(); s.Blocked(by.AuditBackend(), by.User) || wasAdministrator && !s.IsAdministrator(by) {
			return failure("block user", name, core.Denied, fmt.Sprintf("user %q is blocked, or is no longer an administrator", by.User))
		}
		if err := g.CheckBlock(name, by); err != nil {
			return err
		}
		b, exists := g.Snapshot().blocks[name]
		if !exists {
			b = BlockedUser{name, g.clock().Wall, by.QualifiedName()}
		}
		tx.Put(blockPrefix+name, encode(blockDocument{documentVersion, b.Since, b.By}))
		g.logOut(tx, name)
		return nil
	})
}

// CheckBlock returns an error if by cannot block a name.
func (g *Gate) CheckBlock(name string, by Principal) error {
	const op = "block user"
	s := g.Snapshot()
	_, exists := s.blocks[name]
	backend, _ := SplitName(name)
	switch {
	case name == "" || len(name) > blockedNameBytesMax:
		return failure(op, "", core.Invalid, fmt.Sprintf("the name must have 1 to %d bytes", blockedNameBytesMax))
	case NameMatches(name, by.AuditBackend(), by.User):
		return failure(op, name, core.Invalid, "you cannot block yourself; log in as another administrator")
	case backend != "" && backend != Internal &&
		slices.ContainsFunc(g.chain.steps, func(x step) bool { return x.authn.name == backend && x.authz.name != backend }):
		return failure(op, name, core.Invalid, "users of "+backend+" get their permissions from another backend; omit the prefix")
	case !exists && len(s.blocks) >= blocksMax:
		return failure(op, name, core.Invalid, fmt.Sprintf("%d names are blocked, which is the maximum; "+
			"unblock users whose accounts no longer exist", blocksMax))
	}
	return nil
}

// Unblock removes the block with exactly this name.
func (g *Gate) Unblock(ctx context.Context, name string) error {
	if err := front.Agreed(ctx, g.cluster); err != nil {
		return err
	}
	if err := g.Snapshot().CheckUnblock(name); err != nil {
		return err
	}
	return front.AwaitUpdate(ctx, g.cluster, front.Applying(core.Change{Key: blockPrefix + name}))
}

// CheckUnblock returns an error unless a block has exactly this name.
func (s *Snapshot) CheckUnblock(name string) error {
	if _, exists := s.blocks[name]; exists {
		return nil
	}
	var others []string
	for _, b := range s.BlockedUsers() {
		if NamesOverlap(b.Name, name) {
			others = append(others, strconv.Quote(b.Name))
		}
	}
	if len(others) == 0 {
		return failure("unblock user", name, core.NotExist, "this name is not blocked")
	}
	return failure("unblock user", name, core.NotExist, "no block has exactly this name; remove each of the blocks that apply to it: "+
		strings.Join(others, ", "))
}

// OnBlock registers a function that the event loop calls after a user was blocked. It must not block.
func (g *Gate) OnBlock(fn func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.onBlock = append(g.onBlock, fn)
}

// enforce acts on new blocks and logouts, which the current snapshot already has. It runs on the event loop.
func (g *Gate) enforce(ds []core.Document) {
	users, blocked := map[userKey]bool{}, false
	for _, d := range ds {
		if name, ok := revokedName(d); ok && d.Value != nil {
			blocked = blocked || strings.HasPrefix(d.Key, blockPrefix)
			for _, key := range selectedBy(name) {
				users[key] = true
			}
		}
	}
	if len(users) == 0 {
		return
	}
	for name, b := range g.backends {
		b.forgetUsers(func(user string) bool { return users[keyOf(name, user)] })
	}
	if !blocked {
		return
	}
	g.mu.Lock()
	handlers := g.onBlock
	g.mu.Unlock()
	for _, fn := range handlers {
		fn()
	}
}
