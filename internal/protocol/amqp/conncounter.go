package amqp

import (
	"encoding/json"
	"maps"
	"sync"

	"trine/internal/core"
	"trine/internal/front"
)

// Connections and channels are counted to enforce limits. A node counts its own directly and reads the other nodes'
// counts from a document that each of them maintains. Only users and virtual hosts with a limit are recorded, so
// nothing is written unless a limit is set.

// connCounter is one node's. Its methods may be called from any goroutine.
type connCounter struct {
	self string // the key of this node's document

	mu     sync.Mutex // guards all below
	mine   connCounts
	others map[string]connCounts // by document
	told   connCounts            // what this node's document says
	busy   bool                  // it is being written
	again  bool                  // and mine has changed meanwhile
}

// connCounts are how many there are at once.
type connCounts struct {
	Hosts    map[string]int `json:"hosts,omitempty"`    // connections, by virtual host
	Users    map[string]int `json:"users,omitempty"`    // connections, by user
	Channels map[string]int `json:"channels,omitempty"` // by user
}

// newConnCounter returns the counter of a node whose metadata document has the key self.
func newConnCounter(self string) *connCounter {
	return &connCounter{self: self, mine: none(), others: map[string]connCounts{}}
}

func none() connCounts { return connCounts{map[string]int{}, map[string]int{}, map[string]int{}} }

// limitVerdict is what limits say.
type limitVerdict uint8

// The verdicts.
const (
	Enough limitVerdict = iota
	HostFull
	UserFull
)

// Enter counts a connection unless it is one too many. A limit below 0 is none.
func (t *connCounter) Enter(host, user string, ofHost, ofUser int) limitVerdict {
	t.mu.Lock()
	defer t.mu.Unlock()
	of := func(pick func(connCounts) int) int {
		n := pick(t.mine)
		for _, o := range t.others {
			n += pick(o)
		}
		return n
	}
	if ofHost >= 0 && of(func(c connCounts) int { return c.Hosts[host] }) >= ofHost {
		return HostFull
	}
	if ofUser >= 0 && of(func(c connCounts) int { return c.Users[user] }) >= ofUser {
		return UserFull
	}
	t.mine.Hosts[host]++
	t.mine.Users[user]++
	return Enough
}

// Open counts a channel unless it is one too many.
func (t *connCounter) Open(user string, ofUser int) limitVerdict {
	t.mu.Lock()
	defer t.mu.Unlock()
	if ofUser >= 0 {
		n := t.mine.Channels[user]
		for _, o := range t.others {
			n += o.Channels[user]
		}
		if n >= ofUser {
			return UserFull
		}
	}
	t.mine.Channels[user]++
	return Enough
}

// Leave counts a connection out.
func (t *connCounter) Leave(host, user string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	less(t.mine.Hosts, host)
	less(t.mine.Users, user)
}

// Shut counts a channel out.
func (t *connCounter) Shut(user string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	less(t.mine.Channels, user)
}

func less(m map[string]int, name string) {
	if m[name]--; m[name] <= 0 {
		delete(m, name)
	}
}

// Set takes what another node counted.
func (t *connCounter) Set(d core.Document) {
	if d.Key == t.self {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	var c connCounts
	if d.Value == nil || json.Unmarshal(d.Value, &c) != nil {
		delete(t.others, d.Key)
		return
	}
	t.others[d.Key] = c
}

// Tell writes this node's document where what it says has changed: one change of the
// catalog at a time.
func (t *connCounter) Tell(c front.Core, l ConnLimits) {
	t.mu.Lock()
	now := connCounts{limited(t.mine.Hosts, l.Host), limited(t.mine.Users, l.User),
		limited(t.mine.Channels, l.Channels)}
	if t.busy || now.same(t.told) {
		t.again = t.busy
		t.mu.Unlock()
		return
	}
	t.busy, t.again = true, false
	t.mu.Unlock()
	value, err := json.Marshal(now)
	core.Assert(err == nil, "failed to encode connection counts: %v", err)
	owner := core.Owner{Node: c.Self().Node, Incarnation: c.Self().Incarnation}
	c.Cluster().Put([]core.Change{{Key: t.self, Value: value, Owner: owner}},
		func(_ core.Revision, err error) {
			t.mu.Lock()
			t.busy = false
			if err == nil {
				t.told = now
			}
			again := t.again && err == nil
			t.mu.Unlock()
			if again {
				t.Tell(c, l)
			}
		})
}

// ConnLimits reports whether a virtual host's connections, and a user's connections and
// channels, are limited.
type ConnLimits struct{ Host, User, Channels func(name string) bool }

func limited(m map[string]int, is func(string) bool) map[string]int {
	m = maps.Clone(m)
	maps.DeleteFunc(m, func(name string, _ int) bool { return !is(name) })
	return m
}

func (c connCounts) same(d connCounts) bool {
	return maps.Equal(c.Hosts, d.Hosts) && maps.Equal(c.Users, d.Users) &&
		maps.Equal(c.Channels, d.Channels)
}
