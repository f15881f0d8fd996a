package coordinator

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
)

// The documents of a group:
//
//	amqp/sac/STREAM-ID/NAME/MEMBER-ID  the member's Group.Partition
//	amqp/sac/STREAM-ID/NAME/active     the token: the ID of the active member
const (
	keyPrefix = "amqp/sac/"
	tokenName = "active"
)

func groupKey(g Group) string {
	return fmt.Sprintf("%s%d/%s/", keyPrefix, g.Stream, url.PathEscape(g.Name))
}

// group is this node's view of a group.
type group struct {
	key    string
	stream core.StreamID // set once the group has had a local member

	registered map[string]registration // the member documents, by member ID
	holder     string                  // the value of the token, or ""
	token      core.Revision

	local map[string]*Member
	// revoked is a token of this node that activates no member any more, because its deletion may be in flight or the
	// node may have been declared failed.
	revoked  core.Revision
	updating bool // an update of the documents is in progress
}

type registration struct {
	id        string
	joined    core.Revision
	partition int
}

// observe applies a change to the document with the given name.
func (g *group) observe(name string, d *core.Document) {
	switch {
	case name == tokenName:
		g.holder, g.token = string(d.Value), d.Revision
	case d.Value == nil:
		delete(g.registered, name)
	default:
		partition, _ := strconv.Atoi(string(d.Value)) // written by updates
		g.registered[name] = registration{name, d.Revision, max(partition, 0)}
	}
}

// chosen returns the ID of the member that should be active, or "".
func (g *group) chosen() string {
	if len(g.registered) == 0 {
		return ""
	}
	all := slices.SortedFunc(maps.Values(g.registered), func(a, b registration) int {
		return cmp.Or(cmp.Compare(a.joined, b.joined), cmp.Compare(a.id, b.id))
	})
	return all[all[0].partition%len(all)].id
}

// advance changes the states of the local members, and returns the callbacks that tell them. Deactivations come first.
func (g *group) advance(chosen string, alone bool) (calls []func()) {
	holder := g.local[g.holder]
	if holder != nil && (alone || g.holder != chosen) {
		g.revoked = g.token
	}
	if g.revoked == g.token {
		holder = nil
	}
	stopping := false
	for _, m := range g.local {
		if m.state == active && m != holder {
			m.state = deactivating
			calls = append(calls, func() { m.notify(false) })
		}
		stopping = stopping || m.state == deactivating
	}
	if holder != nil && holder.state == waiting && !stopping {
		holder.state = active
		calls = append(calls, func() { holder.notify(true) })
	}
	return calls
}

// updates returns the changes that bring this node's documents in line with its members, and whether they delete the
// token. Each change expects a revision, so it does no harm if it is applied late.
func (g *group) updates(chosen, idPrefix string, owner core.Owner) (changes []core.Change, releases bool) {
	for id, m := range g.local {
		if _, ok := g.registered[id]; !ok {
			changes = append(changes, core.Change{Key: g.key + id, Value: strconv.AppendInt(nil, int64(m.partition), 10),
				Expect: core.NoRevision, Owner: owner})
		}
	}
	for id, r := range g.registered {
		if g.local[id] == nil && strings.HasPrefix(id, idPrefix) {
			changes = append(changes, core.Change{Key: g.key + id, Expect: r.joined})
		}
	}
	holder := g.local[g.holder]
	switch {
	case g.holder == "" && len(changes) == 0 && g.local[chosen] != nil:
		changes = append(changes, core.Change{Key: g.key + tokenName, Value: []byte(chosen), Expect: core.NoRevision, Owner: owner})
	case strings.HasPrefix(g.holder, idPrefix) && (holder == nil || holder.state == waiting && g.revoked == g.token):
		return append(changes, core.Change{Key: g.key + tokenName, Expect: g.token}), true
	}
	return changes, false
}

// unused reports whether nothing has to be remembered about g.
func (g *group) unused() bool {
	return len(g.local) == 0 && len(g.registered) == 0 && g.holder == "" && !g.updating
}
