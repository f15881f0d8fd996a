package catalog

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"trine/internal/core"
	entered "trine/internal/core/stream"
	"trine/internal/core/wire"
)

// Version gives the cluster's version: which commands, formats and rules the nodes may use.
func (c *Catalog) Version() int { return c.version }

// raising is a core.Raise as a command.
type raising core.Raise

func (r *raising) fields(w *wire.Coder) {
	wire.Int(w, 1, &r.To)
	nodes(w, 2, &r.Without)
	w.Flag(3, &r.New)
}

// nodes is a list of nodes as a numbered field.
func nodes(w *wire.Coder, n wire.Number, p *[]core.NodeID) {
	ids := make([]uint32, len(*p))
	for i, id := range *p {
		ids[i] = uint32(id)
	}
	if wire.Uints(w, n, &ids); !w.Reading() {
		return
	}
	for _, id := range ids {
		*p = append(*p, core.NodeID(id))
	}
}

// Raise raises the cluster's version.
func Raise(r core.Raise) []byte { return later(kindRaise, (*raising)(&r).fields) }

// Raises gives the version to which an entry of the catalog's log raises the cluster, if it is a Raise.
func Raises(e *core.Entry) int {
	_, _, command, ok := entered.Open(e.Data)
	if !ok || e.Kind != core.EntryCatalog || len(command) < 2 || command[0] != version || kind(command[1]) != kindRaise {
		return 0
	}
	var r raising
	if in := newReader(command[2:]); !in.fields(r.fields) {
		return 0
	}
	return r.To
}

// applyRaise decides alike in programs that know the new version and in those that do not: who is
// of the latter ends once it sees the version.
func (c *Catalog) applyRaise(in *reader) Result {
	var r raising
	if !in.fields(r.fields) {
		return in.invalid()
	}
	if r.To <= c.version {
		return Result{}
	}
	if against := c.Against(core.Raise(r)); len(against) > 0 {
		return refused(core.Unavailable, "", "not all nodes are ready for cluster version %d: %s", r.To, Stand(against))
	}
	previous := c.version
	c.version = r.To
	c.beginRules(previous, r.New)
	c.changedNodes()
	return Result{}
}

// Against gives the nodes because of which the version cannot be raised.
func (c *Catalog) Against(r core.Raise) []core.NodeInfo {
	began := slices.ContainsFunc(c.nodeIDs, func(id core.NodeID) bool { return c.nodes[id].Incarnation != 0 })
	if !began {
		return nil // a new cluster, whose first nodes have said what they know when they formed it
	}
	var against []core.NodeInfo
	for _, n := range c.Nodes() {
		if n.Newest < r.To && !n.Removed && (n.Alive || !slices.Contains(r.Without, n.Node)) {
			against = append(against, n)
		}
	}
	return against
}

// Stand says why nodes stand against a newer version of the cluster.
func Stand(against []core.NodeInfo) string {
	texts := make([]string, len(against))
	for i, n := range against {
		texts[i] = fmt.Sprintf("node %d supports version %d", n.Node, n.Newest)
		if n.Release != "" {
			texts[i] += " (release " + n.Release + ")"
		}
		if !n.Alive {
			texts[i] += " and is down"
		}
	}
	return strings.Join(texts, "; ")
}

// supportPrefix begins the keys of the documents in which runs say what they know. The first
// release keeps them as any other document, and never writes one.
const supportPrefix = "cluster/node/"

// support is such a document.
type support struct {
	run     core.Incarnation
	newest  int
	release string
}

func (s *support) fields(w *wire.Coder) {
	wire.Name(w, 1, &s.run)
	wire.Int(w, 2, &s.newest)
	w.Text(3, &s.release)
}

// supports says what a node's last run knows. A run that did not say is of the first release.
func (c *Catalog) supports(n *core.NodeInfo) {
	n.Newest = 1
	var s support
	d, ok := c.documents.Get(fmt.Sprint(supportPrefix, n.Node))
	if ok && wire.Decode(d.Value, s.fields) == nil && s.run == n.Incarnation && s.newest >= int(ruleMembership) {
		n.Newest, n.Release = s.newest, s.release
	}
}

// Supporting gives the change with which a run says what its program knows.
func Supporting(p core.Peer, newest int, release string) core.Change {
	s := support{p.Incarnation, newest, release}
	return core.Change{Key: fmt.Sprint(supportPrefix, p.Node), Value: wire.Append(nil, s.fields)}
}

// Upgrade returns the commands that raise an older cluster to core.OldestVersion. They first record that every node supports
// that version, because a node of an earlier release is refused from then on. The previous release applies them identically.
func (c *Catalog) Upgrade() (support, raise []byte) {
	var changes []core.Change
	for _, n := range c.Against(core.Raise{To: core.OldestVersion}) {
		change := Supporting(n.Peer, core.OldestVersion, "")
		d, _ := c.Document(change.Key)
		change.Expect = cmp.Or(d.Revision, core.NoRevision) // this catalog may be outdated
		changes = append(changes, change)
	}
	return Put(core.Peer{}, changes), Raise(core.Raise{To: core.OldestVersion})
}

// PrecedesUpgrade reports whether a command may be proposed while the cluster version is below core.OldestVersion.
func PrecedesUpgrade(command []byte) bool {
	return len(command) > 1 && slices.Contains([]kind{kindPut, kindRaise, kindRegisterRun}, kind(command[1]))
}
