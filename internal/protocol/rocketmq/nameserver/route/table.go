package route

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/wire"
)

const (
	// silentMax is how long a broker may say nothing that does not name its own time.
	silentMax = 120 * core.Second
	// entriesMax bounds what all brokers together may register: a topic counts once for
	// each broker name that has it.
	entriesMax = 1_000_000
)

// Table is the brokers that are registered. Its caller guards it.
type Table struct {
	Settings Settings

	names   map[string]*name
	order   []string // the same, sorted
	entries int      // topics of all names
}

// name is what stands behind one broker name: a master with its slaves.
type name struct {
	cluster  string
	zone     string
	acting   bool              // its least slave stands in for the master
	brokers  map[int64]*broker // by their ids; the master's is 0
	topics   map[string]*queues
	mappings map[string]json.RawMessage // of static topics
}

type queues struct{ read, write, perm, sysFlag int }

type broker struct {
	addr, ha string
	version  Version // of the topics that it registered
	conn     uint64
	heard    core.Time
	silent   core.Time // how long it may be
}

// Answer is what a slave is told of its master; empty where there is none.
type Answer struct{ Master, HA string }

// Register takes what a broker says of itself by the connection conn.
func (t *Table) Register(now core.Time, conn uint64, r *Registration) (Answer, error) {
	n := t.names[r.Name]
	if n == nil {
		n = &name{cluster: r.Cluster, brokers: map[int64]*broker{}, topics: map[string]*queues{}}
	} else if n.cluster != r.Cluster {
		return Answer{}, refused(r, "the broker name is already in use in cluster %q", n.cluster)
	}
	last, known := n.at(r.Addr) // what this broker was until now
	old := n.brokers[r.ID]
	if old != nil && old.addr != r.Addr && old.version.State > r.Version.State {
		return Answer{}, nil // whom it wants to replace is newer
	}
	if old == nil && len(r.Topics) == 1 {
		return Answer{}, refused(r, "the broker must complete a full registration before it can register an individual topic")
	}
	if more := len(r.Topics); t.entries+more > entriesMax {
		return Answer{}, refused(r, "too many topics: %d are registered, and the limit is %d", t.entries, entriesMax)
	}
	if known != nil && last != r.ID {
		delete(n.brokers, last) // it changed its role
	}
	b := &broker{addr: r.Addr, ha: r.HA, version: r.Version, conn: conn, heard: now, silent: r.Silent}
	if b.silent <= 0 {
		b.silent = silentMax
	}
	n.brokers[r.ID] = b
	n.acting, n.zone = r.Acting != nil && *r.Acting, r.Zone
	if t.names[r.Name] == nil {
		t.add(r.Name, n)
	}
	if r.ID == 0 || r.Acting != nil && r.ID == n.least() {
		t.entries -= len(n.topics)
		n.take(r, old == nil || known == nil || known.version != r.Version, t.Settings.DeleteTopics)
		t.entries += len(n.topics)
	}
	if master := n.brokers[0]; r.ID != 0 && master != nil {
		return Answer{master.addr, master.ha}, nil
	}
	return Answer{}, nil
}

func refused(r *Registration, format string, a ...any) error {
	return &core.Error{Op: "register broker", Name: r.Name, Kind: core.Invalid,
		Detail: fmt.Sprintf(format, a...)}
}

func (t *Table) add(called string, n *name) {
	if t.names == nil {
		t.names = map[string]*name{}
	}
	t.names[called] = n
	at, _ := slices.BinarySearch(t.order, called)
	t.order = slices.Insert(t.order, at, called)
}

// take notes the topics that a broker registers. Those that it does not name may have
// been registered before: brokers also register just what changed.
func (n *name) take(r *Registration, changed, deletes bool) {
	if deletes && len(r.Mappings) == 0 {
		maps.DeleteFunc(n.topics, func(topic string, _ *queues) bool {
			_, stays := r.Topics[topic]
			return !stays
		})
	}
	for topic, c := range r.Topics {
		if !changed && n.topics[topic] != nil {
			continue // an administrator may have taken its permission away
		}
		q := &queues{c.Read, c.Write, c.Perm, c.SysFlag}
		if n.acting && n.brokers[0] == nil {
			q.perm &^= wire.PermWrite
		}
		n.topics[topic] = q
	}
	if changed && len(r.Mappings) > 0 {
		if n.mappings == nil {
			n.mappings = map[string]json.RawMessage{}
		}
		maps.Copy(n.mappings, r.Mappings)
	}
}

// at gives the broker of an address and its id.
func (n *name) at(addr string) (int64, *broker) {
	for id, b := range n.brokers {
		if b.addr == addr {
			return id, b
		}
	}
	return 0, nil
}

// least gives the least id of the brokers, of which there is one.
func (n *name) least() int64 { return slices.Min(slices.Collect(maps.Keys(n.brokers))) }

// Unregister forgets the broker of an address.
func (t *Table) Unregister(called, addr string) {
	t.drop(func(of string, b *broker) bool { return of == called && b.addr == addr })
}

// Closed forgets the brokers that came by a connection.
func (t *Table) Closed(conn uint64) {
	t.drop(func(_ string, b *broker) bool { return b.conn == conn })
}

// Expire forgets the brokers that were silent for too long.
func (t *Table) Expire(now core.Time) {
	t.drop(func(_ string, b *broker) bool { return b.heard+b.silent < now })
}

func (t *Table) drop(gone func(called string, b *broker) bool) {
	t.order = slices.DeleteFunc(t.order, func(called string) bool {
		n, had := t.names[called], len(t.names[called].brokers)
		maps.DeleteFunc(n.brokers, func(_ int64, b *broker) bool { return gone(called, b) })
		if len(n.brokers) == 0 {
			t.entries -= len(n.topics)
			delete(t.names, called)
			return true
		}
		if len(n.brokers) < had && n.acting && n.brokers[0] == nil {
			for _, q := range n.topics {
				q.perm &^= wire.PermWrite
			}
		}
		return false
	})
}

// Heard notes that a broker lives, and gives the version of what it registered.
func (t *Table) Heard(now core.Time, cluster, addr string) (v Version, known bool) {
	for _, called := range t.order {
		if n := t.names[called]; n.cluster == cluster {
			if _, b := n.at(addr); b != nil {
				b.heard = now
				return b.version, true
			}
		}
	}
	return v, false
}
