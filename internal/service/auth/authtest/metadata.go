package authtest

import (
	"errors"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/util/changelog"
)

// ErrNoResponse in PutErr or SyncErr means that the request is never answered.
var ErrNoResponse = errors.New("no response")

// Metadata is a front.Cluster that calls back before its methods return. Use the fields only while no request runs.
type Metadata struct {
	front.Cluster // nil, because the tests need no other methods

	PutErr, SyncErr error
	NextPutErrs     []error         // each replaces PutErr in one call
	BeforeSync      func()          // for changes by other nodes
	Puts            [][]core.Change // the arguments of all calls of Put
	Syncs           int
	ClockAhead      time.Duration // of the cluster time, compared with the system clock

	t         testing.TB
	mu        sync.Mutex
	nodes     []core.NodeInfo
	documents map[string]core.Document
	revision  core.Revision
	watchers  []func([]core.Document)
	changes   *changelog.Log
}

// NewMetadata returns the metadata of a new cluster.
func NewMetadata(t testing.TB) *Metadata {
	return &Metadata{t: t, documents: map[string]core.Document{}, changes: changelog.New()}
}

// Now implements front.Cluster.
func (m *Metadata) Now() core.Now {
	return core.Now{Wall: core.Stamp(time.Now().Add(m.ClockAhead).UnixMilli())}
}

// Store applies changes that must succeed.
func (m *Metadata) Store(changes ...core.Change) {
	m.t.Helper()
	if err := m.Apply(changes...); err != nil {
		m.t.Fatal(err)
	}
}

// Apply applies changes and notifies the watchers. It ignores PutErr, and does not appear in Puts.
func (m *Metadata) Apply(changes ...core.Change) error {
	m.mu.Lock()
	for _, c := range changes {
		d, exists := m.documents[c.Key]
		if c.Expect != core.AnyRevision && c.Expect != d.Revision && (exists || c.Expect != core.NoRevision) || !m.satisfies(c) {
			m.mu.Unlock()
			return &core.Error{Op: "put", Name: c.Key, Kind: core.Conflict}
		}
	}
	m.revision++
	var changed []core.Document
	for _, c := range changes {
		if c.Check {
			continue
		}
		d := core.Document{Key: c.Key, Value: c.Value, Revision: m.revision}
		if m.documents[c.Key] = d; c.Value == nil {
			delete(m.documents, c.Key)
		}
		changed = append(changed, d)
		m.changes.Begin([]string{c.Key})
	}
	watchers := m.watchers
	m.mu.Unlock()
	for _, notify := range watchers {
		notify(changed)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.changes.Complete()
	return nil
}

// satisfies checks a change's condition on a prefix, if it has one.
func (m *Metadata) satisfies(c core.Change) bool {
	if c.If == nil {
		return true
	}
	found := m.list(c.Key)
	return len(found) == c.If.Count && !slices.ContainsFunc(found, func(d core.Document) bool { return d.Revision > c.If.Newest })
}

func (m *Metadata) list(prefix string) (found []core.Document) {
	for _, key := range slices.Sorted(maps.Keys(m.documents)) {
		if strings.HasPrefix(key, prefix) {
			found = append(found, m.documents[key])
		}
	}
	return found
}

// List implements front.Cluster.
func (m *Metadata) List(prefix string) []core.Document {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.list(prefix)
}

// Changes implements front.Cluster.
func (m *Metadata) Changes() iter.Seq[string] { return m.changes.Follow() }

// Reset deletes all documents, and clears Puts and NextPutErrs.
func (m *Metadata) Reset() {
	var deletions []core.Change
	for key := range m.documents {
		deletions = append(deletions, core.Change{Key: key})
	}
	m.Store(deletions...)
	m.Puts, m.NextPutErrs = nil, nil
}

// Put implements front.Cluster.
func (m *Metadata) Put(changes []core.Change, done func(core.Revision, error)) {
	m.mu.Lock()
	m.Puts = append(m.Puts, changes)
	err := m.PutErr
	if len(m.NextPutErrs) > 0 {
		err, m.NextPutErrs = m.NextPutErrs[0], m.NextPutErrs[1:]
		if core.KindOf(err) == core.Conflict { // as if another client had been faster
			m.changes.Begin([]string{changes[0].Key})
			m.changes.Complete()
		}
	}
	m.mu.Unlock()
	if err == nil {
		done(0, m.Apply(changes...))
	} else if err != ErrNoResponse {
		done(0, err)
	}
}

// Sync implements front.Cluster.
func (m *Metadata) Sync(done func(error)) {
	m.mu.Lock()
	m.Syncs++
	m.mu.Unlock()
	if m.BeforeSync != nil {
		m.BeforeSync()
	}
	if m.SyncErr != ErrNoResponse {
		done(m.SyncErr)
	}
}

// Get implements front.Cluster.
func (m *Metadata) Get(key string) (core.Document, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	d, exists := m.documents[key]
	return d, exists
}

// Watch implements front.Cluster.
func (m *Metadata) Watch(prefix string, changed func([]core.Document)) {
	notify := func(all []core.Document) {
		changed(slices.DeleteFunc(slices.Clone(all), func(d core.Document) bool { return !strings.HasPrefix(d.Key, prefix) }))
	}
	m.mu.Lock()
	m.watchers = append(m.watchers, notify)
	existing := slices.Collect(maps.Values(m.documents))
	m.mu.Unlock()
	notify(existing)
}

// Version implements front.Cluster.
func (m *Metadata) Version() int { return core.ClusterVersion }

// Nodes implements front.Cluster.
func (m *Metadata) Nodes() []core.NodeInfo {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.nodes
}

// SetNodes sets the result of Nodes.
func (m *Metadata) SetNodes(nodes ...core.NodeInfo) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.nodes = nodes
}
