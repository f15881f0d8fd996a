package links

import (
	"context"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
)

const (
	// indexKey is the document that lists the names of all links. Creations and deletions are conditional on its
	// revision, so two nodes cannot create links that exclude each other.
	indexKey    = "cluster/link-index"
	claimPrefix = "cluster/link-claims/"
)

var namePattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)

func marshal(v any) []byte {
	b, err := json.Marshal(v)
	core.Assert(err == nil, "failed to encode JSON: %v", err)
	return b
}

func parseLink(d core.Document) (link Link, ok bool) {
	ok = json.Unmarshal(d.Value, &link) == nil
	link.Revision = d.Revision
	return link, ok
}

// Get returns a link from this node's copy of the cluster metadata.
func (m *Manager) Get(name string) (Link, bool) {
	d, _ := m.cluster.Get(Prefix + name)
	return parseLink(d)
}

// List returns the links of one kind, or all links if kind is empty, in the order of their names.
func (m *Manager) List(kind Kind) (all []Link) {
	names, _ := m.index()
	for _, name := range names {
		if link, ok := m.Get(name); ok && (kind == "" || link.Kind == kind) {
			all = append(all, link)
		}
	}
	return all
}

// index returns the names of all links, and the revision that a change of the index must expect.
func (m *Manager) index() (names []string, revision core.Revision) {
	d, ok := m.cluster.Get(indexKey)
	if !ok {
		return nil, core.NoRevision
	}
	return strings.Fields(string(d.Value)), d.Revision
}

func indexChange(names []string, expect core.Revision) core.Change {
	slices.Sort(names)
	return core.Change{Key: indexKey, Value: []byte(strings.Join(names, " ") + "\n"), Expect: expect}
}

// Watch calls changed with all links of one kind, once if there are any, and then after every change. changed runs on
// the node's event loop, and must not block.
func (m *Manager) Watch(kind Kind, changed func([]Link)) {
	byKey := map[string]Link{}
	m.cluster.Watch(Prefix, func(documents []core.Document) {
		relevant := false
		for _, d := range documents {
			_, known := byKey[d.Key]
			delete(byKey, d.Key)
			if link, ok := parseLink(d); ok && link.Kind == kind {
				byKey[d.Key], known = link, true
			}
			relevant = relevant || known
		}
		if relevant {
			changed(slices.SortedFunc(maps.Values(byKey), func(a, b Link) int { return strings.Compare(a.Name, b.Name) }))
		}
	})
}

// Node returns the node that has claimed a link, or 0.
func (m *Manager) Node(name string) core.NodeID {
	claim, _ := m.cluster.Get(claimPrefix + name)
	return claim.Owner.Node
}

// checkNew returns an error if a link cannot be created.
func (m *Manager) checkNew(link Link) error {
	if !namePattern.MatchString(link.Name) {
		return Errorf(core.Invalid, "invalid link name %.80q (use up to 64 letters, digits, dots, hyphens and "+
			"underscores, and begin with a letter or digit)", link.Name)
	}
	if err := link.Selection.Check(); err != nil {
		return err
	}
	return checkCoexistence(link, m.List(""))
}

// Store creates a link without calling its driver, together with other changes. It fails with core.Exist if the name
// is in use, and with core.Conflict if the link cannot coexist with another.
func (m *Manager) Store(ctx context.Context, link Link, changes ...core.Change) error {
	link.Created = m.cluster.Now().Wall
	err := m.changeIndex(ctx, func(names []string) ([]string, []core.Change, error) {
		create := core.Change{Key: Prefix + link.Name, Value: marshal(link), Expect: core.NoRevision}
		return append(names, link.Name), append([]core.Change{create}, changes...), m.checkNew(link)
	})
	if err == nil {
		m.record(link, "link created", "was created")
	}
	return err
}

// Replace stores a new configuration of a link, together with other changes. It fails with core.Conflict if the link
// has changed since it was read. The link then restarts.
func (m *Manager) Replace(ctx context.Context, link Link, changes ...core.Change) error {
	replace := core.Change{Key: Prefix + link.Name, Value: marshal(link), Expect: link.Revision}
	err := m.put(ctx, append([]core.Change{replace}, changes...)...)
	if err == nil {
		m.record(link, "link updated", "was updated")
	}
	return err
}

// Remove deletes a link without calling its runner, together with other changes. The link's claim ends with it.
func (m *Manager) Remove(ctx context.Context, link Link, changes ...core.Change) error {
	err := m.changeIndex(ctx, func(names []string) ([]string, []core.Change, error) {
		if !slices.Contains(names, link.Name) {
			return nil, nil, notFound(link.Name)
		}
		names = slices.DeleteFunc(names, func(name string) bool { return name == link.Name })
		own := []core.Change{{Key: Prefix + link.Name, Expect: link.Revision}, {Key: claimPrefix + link.Name}}
		return names, slices.Concat(changes, own), nil // changes may check the claim
	})
	if err == nil {
		m.record(link, "link deleted", "was deleted")
	}
	return err
}

// changeIndex stores the index and the changes that edit returns. It starts over if another node has changed the index.
func (m *Manager) changeIndex(ctx context.Context, edit func([]string) ([]string, []core.Change, error)) error {
	if err := front.Agreed(ctx, m.cluster); err != nil {
		return err
	}
	return front.AwaitUpdate(ctx, m.cluster, func(tx *front.Tx) error {
		names, revision := m.index()
		names, changes, err := edit(names)
		tx.Apply(append(changes, indexChange(names, revision))...)
		return err
	})
}

func (m *Manager) put(ctx context.Context, changes ...core.Change) error {
	return front.AwaitUpdate(ctx, m.cluster, front.Applying(changes...))
}
