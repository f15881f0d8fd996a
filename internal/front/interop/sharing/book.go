package sharing

import (
	"log/slog"
	"slices"
	"strings"
	"sync"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop"
)

// Book is what this node knows of what is shared. Safe for any goroutine.
type Book struct {
	core    front.Core
	log     *slog.Logger
	changed func(v *View, gone bool) // nil: nobody is told, and nothing is kept in line

	mu      sync.Mutex
	views   map[string]*View // by their documents' keys
	mending map[string]bool  // whose document is being changed; true: look again then
}

// Follow tells what is shared with a protocol, from now on and whole with each change of it,
// its logs' leaders among that. changed is called on the node's loop.
func Follow(c front.Core, with Protocol, log *slog.Logger, changed func(v *View, gone bool)) *Book {
	b := &Book{core: c, log: log, changed: changed, views: map[string]*View{}, mending: map[string]bool{}}
	c.Cluster().Watch(prefix+string(with)+"/", b.documents)
	c.Streams().Watch("", b.stream)
	return b
}

// Open gives a book of all that is shared, for who shares.
func Open(c front.Core, log *slog.Logger) *Book {
	b := &Book{core: c, log: log, views: map[string]*View{}}
	c.Cluster().Watch(prefix, b.documents)
	return b
}

// All gives all views, ordered by whose they are.
func (b *Book) All() []*View {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := make([]*View, 0, len(b.views))
	for _, v := range b.views {
		all = append(all, v)
	}
	slices.SortFunc(all, func(x, y *View) int {
		return strings.Compare(string(x.Owner)+"/"+x.Of+"\x00"+x.key(), string(y.Owner)+"/"+y.Of+"\x00"+y.key())
	})
	return all
}

// Lookup returns the view in which the clients of a protocol find a topic or stream queue, and its streams in the
// order of their partitions. It returns nil if nothing is shared under that name.
func (b *Book) Lookup(with Protocol, vhost, name string) (*View, []*core.Stream) {
	if with.HasVHosts() && vhost != "/" || !with.HasVHosts() && vhost != "" { // only the default virtual host has shares
		return nil, nil
	}
	for _, v := range b.All() {
		if v.With != with || !strings.HasPrefix(name, v.Name) {
			continue
		}
		var streams []*core.Stream
		for i, l := range v.Logs {
			if l.Stream != nil && v.shows(i, name) {
				streams = append(streams, l.Stream)
			}
		}
		if streams != nil {
			return v, streams
		}
	}
	return nil, nil
}

func (b *Book) documents(ds []core.Document) {
	for _, d := range ds {
		var v *View
		if d.Value != nil {
			var err error
			if v, err = read(b.core, d); err != nil {
				b.log.Error("failed to read shared topic metadata", "err", err)
				continue
			}
		}
		b.mu.Lock()
		old := b.views[d.Key]
		if v == nil {
			delete(b.views, d.Key)
		} else {
			b.views[d.Key] = v
		}
		b.mu.Unlock()
		if old != nil && (v == nil || !v.continues(old)) { // several changes may come as one
			b.tell(old, true)
		}
		if v != nil {
			b.tell(v, false)
			b.mend(d.Key)
		}
	}
}

// stream takes a change of any stream: of some view's log perhaps, or of one that a view is
// to have too.
func (b *Book) stream(s *core.Stream, gone bool) {
	b.mu.Lock() // most often there is nothing to look at
	var changed []*View
	var amiss []string // the documents that are not as their owners have it
	for key, v := range b.views {
		if i := interop.Find(v.Owner); i == nil || !has(i, v.Of, s.Name) {
			continue
		}
		i := slices.IndexFunc(v.Logs, func(l Log) bool { return l.ID == s.ID })
		if i < 0 || gone {
			amiss = append(amiss, key)
		}
		if i < 0 {
			continue
		}
		next := *v
		next.Logs = slices.Clone(v.Logs)
		if next.Logs[i].Stream = s; gone {
			next.Logs[i].Stream = nil
		}
		b.views[key] = &next
		changed = append(changed, &next)
	}
	b.mu.Unlock()
	slices.SortFunc(changed, func(x, y *View) int { return strings.Compare(x.key(), y.key()) })
	for _, v := range changed {
		b.tell(v, false)
	}
	slices.Sort(amiss)
	for _, key := range amiss {
		b.mend(key)
	}
}

func (b *Book) tell(v *View, gone bool) {
	if b.changed != nil {
		b.changed(v, gone || !v.there())
	}
}

// mend brings a view's document in line with the owner's logs. All nodes try, one has it.
func (b *Book) mend(key string) {
	b.mu.Lock()
	v := b.views[key]
	_, busy := b.mending[key]
	if busy {
		b.mending[key] = true
	}
	b.mu.Unlock()
	if b.changed == nil || busy || v == nil {
		return
	}
	if _, standby := b.core.Cluster().Get(core.ReadOnlyKey); standby { // the link copies the document
		return
	}
	cs, err := v.put(b.core)
	if err != nil {
		b.log.Error("failed to share new partitions", "topic", v.Of, "err", err)
	}
	if len(cs) == 0 {
		return
	}
	b.mu.Lock()
	b.mending[key] = false
	b.mu.Unlock()
	b.core.Cluster().Put(cs, func(_ core.Revision, err error) { b.mended(key, err) })
}

// mended looks whether all is well after a try, once what other nodes did meanwhile is known.
func (b *Book) mended(key string, err error) {
	b.core.Cluster().Sync(func(lost error) {
		if core.KindOf(lost) == core.NoLeader { // so it has been for long
			b.mended(key, err)
			return
		}
		b.mu.Lock()
		again := b.mending[key]
		delete(b.mending, key)
		b.mu.Unlock()
		switch core.KindOf(err) {
		case core.OK, core.NotWritable:
		case core.Conflict, core.Unavailable, core.NoLeader, core.Unknown:
			again = true
		default:
			b.log.Warn("failed to update a shared topic to match its source", "document", key, "err", err)
		}
		if again && lost == nil {
			b.mend(key)
		}
	})
}
