package topology

import (
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
)

// bindingsPerLoad is the number of existing bindings for which an event loop may have to wait.
const bindingsPerLoad = 256

// Watch is Cluster.Watch for DocumentPrefix. If many bindings exist, changed does not receive them, because compiling them
// would stall the event loop. The caller must then call loadBindings, which adds them to the view on its own goroutine.
// It should watch the streams first, so that their bindings are linked on that goroutine too.
func (v *View) Watch(c front.Cluster, changed func([]core.Document)) (loadBindings func()) {
	unseen := c.Changes()
	existing := c.List(bindingPrefix)
	if len(existing) <= bindingsPerLoad {
		c.Watch(DocumentPrefix, changed)
		return func() {}
	}
	c.Watch(DocumentPrefix, func(docs []core.Document) {
		if unseen != nil {
			docs = slices.DeleteFunc(docs, func(d core.Document) bool { return strings.HasPrefix(d.Key, bindingPrefix) })
			for key := range unseen {
				if strings.HasPrefix(key, bindingPrefix) {
					d, _ := c.Get(key)
					d.Key = key
					docs = append(docs, d)
				}
			}
			unseen = nil
		}
		changed(docs)
	})
	return func() {
		for batch := range slices.Chunk(existing, bindingsPerLoad) {
			v.addUnchanged(c, batch)
		}
	}
}

// addUnchanged adds the bindings that the metadata still has. The metadata changes before its watchers are called, and
// they need the view's lock, so a later change is never overwritten.
func (v *View) addUnchanged(c front.Cluster, bindings []core.Document) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, d := range bindings {
		current, exists := c.Get(d.Key)
		if vhost, _, ok := CutName(d.Key, bindingPrefix); ok && exists && current.Revision == d.Revision {
			v.host(vhost).setBinding(d)
		}
	}
	v.advance()
}
