package front

import "trine/internal/core"

// Claim reports whether the process of an owner is suspended. If so, what it owns may be removed, and condition makes
// a Put fail with core.Conflict if the process has rejoined meanwhile. A process that has rejoined would otherwise not
// be told of its loss.
func Claim(c Cluster, o core.Owner) (condition core.Change, suspended bool) {
	d, ok := c.Get(core.SuspensionKey(o.Node))
	return core.Change{Key: d.Key, Expect: d.Revision, Check: true}, ok && d.Owner.Incarnation == o.Incarnation
}
