package fronttest

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/core/catalog"
)

type (
	streams struct{ b *Broker }
	cluster struct{ b *Broker }
)

type streamWatch struct {
	prefix  string
	changed func(*core.Stream, bool)
}

type docWatch struct {
	prefix  string
	changed func([]core.Document)
}

func (s streams) Define(d core.Definition, done func(*core.Stream, error)) {
	b := s.b
	b.post(func() {
		err := b.judge("define", d.Name)
		if err == nil {
			_, err = b.put([]core.Change{{Define: &d}})
		}
		var made *core.Stream
		if l := b.streams[d.Name]; l != nil {
			made = l.stream
		}
		b.call(func() { done(made, err) })
	})
}

func (s streams) Lookup(name string) *core.Stream {
	s.b.mu.Lock()
	defer s.b.mu.Unlock()
	if l := s.b.streams[name]; l != nil {
		return l.stream
	}
	return nil
}

func (s streams) Remove(name string, ifID core.StreamID, done func(error)) {
	b := s.b
	b.post(func() {
		err := b.judge("remove", name)
		if err == nil {
			_, err = b.put([]core.Change{{Stream: name, IfID: ifID}})
		}
		b.call(func() { done(err) })
	})
}

func (s streams) List(prefix string) []*core.Stream {
	s.b.mu.Lock()
	defer s.b.mu.Unlock()
	var out []*core.Stream
	for _, name := range s.b.names(prefix) {
		out = append(out, s.b.streams[name].stream)
	}
	return out
}

func (s streams) Watch(prefix string, changed func(*core.Stream, bool)) {
	b := s.b
	b.post(func() {
		for _, name := range b.names(prefix) {
			st := b.streams[name].stream
			b.call(func() { changed(st, false) })
		}
		b.onStream = append(b.onStream, streamWatch{prefix, changed})
	})
}

func (s streams) ReportUndecodable(core.StreamID, core.Offset, error) { s.b.reported.Add(1) }

// names gives the names below prefix, in order.
func (b *Broker) names(prefix string) []string {
	var out []string
	for name := range b.streams {
		if strings.HasPrefix(name, prefix) {
			out = append(out, name)
		}
	}
	slices.Sort(out)
	return out
}

func (c cluster) Put(cs []core.Change, done func(core.Revision, error)) {
	b := c.b
	b.post(func() {
		rev, err := core.Revision(0), error(nil)
		for _, ch := range cs {
			if err == nil && !ch.Check {
				err = b.judge("put", ch.Key)
			}
			if err == nil && ch.Define != nil {
				err = b.judge("define", ch.Define.Name)
			}
			if err == nil && ch.IfUnused {
				if l, missing := b.machine("delete queue", ch.IfID); missing == nil && len(l.queue.Inspect().Consumers) > 0 {
					err = failed("delete queue", l.stream.Name, core.Locked, "the queue has consumers")
				}
			}
		}
		if err == nil {
			rev, err = b.put(cs)
		} else if core.KindOf(err) == core.Conflict { // as if another client had been faster
			b.changes.Begin([]string{cs[0].Key})
			b.call(b.changes.Complete)
		}
		b.call(func() { done(rev, err) })
	})
}

func (c cluster) Get(key string) (core.Document, bool) {
	c.b.mu.Lock()
	defer c.b.mu.Unlock()
	d, ok := c.b.docs[key]
	return d, ok
}

func (c cluster) List(prefix string) []core.Document {
	c.b.mu.Lock()
	defer c.b.mu.Unlock()
	return documentsWith(c.b.docs, prefix)
}

func documentsWith(docs map[string]core.Document, prefix string) (found []core.Document) {
	for key, d := range docs {
		if strings.HasPrefix(key, prefix) {
			found = append(found, d)
		}
	}
	slices.SortFunc(found, func(a, b core.Document) int { return cmp.Compare(a.Key, b.Key) })
	return found
}

func (c cluster) Lookup(name string) *core.Stream { return streams(c).Lookup(name) }

func (c cluster) Changes() iter.Seq[string] { return c.b.changes.Follow() }

func (c cluster) Watch(prefix string, changed func([]core.Document)) {
	b := c.b
	b.post(func() {
		if there := documentsWith(b.docs, prefix); len(there) > 0 {
			b.call(func() { changed(there) })
		}
		b.onDoc = append(b.onDoc, docWatch{prefix, changed})
	})
}

func (c cluster) Nodes() []core.NodeInfo {
	c.b.mu.Lock()
	defer c.b.mu.Unlock()
	return slices.Clone(c.b.nodes)
}

func (c cluster) Version() int {
	c.b.mu.Lock()
	defer c.b.mu.Unlock()
	return cmp.Or(c.b.version, core.ClusterVersion)
}

func (c cluster) Move(name string, to []core.NodeID, done func(error)) {
	b := c.b
	b.post(func() {
		_, err := b.put([]core.Change{{Stream: name, Alter: &core.Alteration{At: to},
			Copied: b.docs[core.ReadOnlyKey].Value != nil}})
		b.call(func() { done(err) })
	})
}

func (c cluster) Sync(done func(error)) {
	c.b.post(func() { c.b.call(func() { done(nil) }) })
}

// SyncFor always succeeds. As in a real node, its callback counts as concurrent with those of other streams.
func (c cluster) SyncFor(id core.StreamID, done func(error)) {
	c.b.post(func() { c.b.callFor(max(id, core.CatalogStream+1), func() { done(nil) }) })
}

// put carries out changes, all or none.
func (b *Broker) put(cs []core.Change) (core.Revision, error) {
	if err := core.CheckTiering(cs); err != nil {
		return 0, err
	}
	for _, c := range cs {
		if c.If == nil {
			continue
		}
		var s *core.Stream
		if l := b.streams[c.Key]; l != nil {
			s = l.stream
		}
		if !catalog.Satisfies(c.If, s, documentsWith(b.docs, c.Key)) {
			return 0, failed("check condition", c.Key, core.Conflict, "")
		}
	}
	docs, kept := maps.Clone(b.docs), maps.Clone(b.streams)
	b.revision++
	var changed []core.Document
	for i := range cs {
		protected := b.protects(&cs[i], docs[core.ReadOnlyKey].Value)
		if err := cmp.Or(b.change(&cs[i], core.StreamID(b.revision)<<16+core.StreamID(i), &changed), protected); err != nil {
			b.docs, b.streams = docs, kept
			b.revision--
			return 0, err
		}
	}
	var names []string
	for _, c := range cs {
		if c.Define != nil {
			names = append(names, c.Define.Name)
		} else if !c.Check {
			names = append(names, c.Key, c.Stream, c.To)
		}
	}
	b.changes.Begin(names)
	for _, w := range b.onDoc {
		var told []core.Document
		for _, d := range changed {
			if strings.HasPrefix(d.Key, w.prefix) {
				told = append(told, d)
			}
		}
		if len(told) > 0 {
			b.call(func() { w.changed(told) })
		}
	}
	b.settleStreams(kept)
	b.call(b.changes.Complete)
	return b.revision, nil
}

func (b *Broker) change(c *core.Change, id core.StreamID, changed *[]core.Document) error {
	switch {
	case c.Define != nil:
		return b.define(*c.Define, id)
	case c.Stream != "":
		l := b.streams[c.Stream]
		switch {
		case l == nil:
			return failed("change stream", c.Stream, core.NotExist, "")
		case c.IfID != 0 && c.IfID != l.stream.ID:
			return failed("change stream", c.Stream, core.Conflict, "it is another one")
		case c.To != "" && b.streams[c.To] != nil:
			return failed("change stream", c.To, core.Exist, "")
		case c.Alter == nil && c.To == "":
			delete(b.streams, c.Stream)
			return nil
		}
		return b.alter(l, cmp.Or(c.Alter, &core.Alteration{}), c.To)
	}
	old, there := b.docs[c.Key]
	if c.Expect == core.NoRevision && there || c.Expect > 0 && old.Revision != c.Expect {
		return failed("put document", c.Key, core.Conflict, "")
	}
	if c.Check {
		return nil
	}
	d := core.Document{Key: c.Key, Value: c.Value, Revision: b.revision, Owner: c.Owner}
	if c.Value == nil {
		delete(b.docs, c.Key)
	} else {
		b.docs[c.Key] = d
	}
	*changed = append(*changed, d)
	return nil
}

func (b *Broker) define(d core.Definition, id core.StreamID) error {
	if b.streams[d.Name] != nil {
		return failed("define stream", d.Name, core.Exist, "")
	}
	if err := d.Policy.Check(); err != nil {
		return err
	}
	s := &core.Stream{Definition: d, ID: id, Created: b.revision, Revision: b.revision, Gen: 1,
		Epoch: 1, RoleRevision: b.revision, InitialRole: d.Role}
	b.place(s, int(id))
	b.streams[d.Name] = newLog(s)
	return nil
}

// place gives a stream its members: where it asks to be, else the nodes in turn.
func (b *Broker) place(s *core.Stream, first int) {
	at := s.At
	for i := 0; s.At == nil && i < min(s.Policy.Copies, len(b.nodes)); i++ {
		at = append(at, b.nodes[(first+i)%len(b.nodes)].Node)
	}
	s.Members = nil
	for _, n := range at {
		s.Members = append(s.Members, core.Member{Node: n, Disk: core.DiskID(n), InSync: true})
	}
	s.Leader = at[0]
}

func (b *Broker) alter(l *log, a *core.Alteration, to string) error {
	s := *l.stream
	s.Revision = b.revision
	if a.Policy != nil {
		if err := a.Policy.Check(); err != nil {
			return err
		}
		s.Policy = *a.Policy
	}
	if a.Keep != nil {
		s.Keep = *a.Keep
	}
	if a.RestoredAt != 0 {
		s.RestoredAt = a.RestoredAt
	}
	if a.Queue != nil {
		s.Queue = a.Queue
	}
	if a.Labels != nil {
		s.Labels = a.Labels
	}
	if a.At != nil {
		s.At = a.At
		b.place(&s, 0)
		s.Epoch++
	}
	if b.changeRole(&s, a.Role); to != "" {
		delete(b.streams, s.Name)
		s.Name, s.Owner = to, core.Owner{}
	}
	altered := *l
	altered.stream = &s
	b.streams[s.Name] = &altered
	return nil
}

// settleStreams makes logs what the catalog now says, and tells who watches.
func (b *Broker) settleStreams(old map[string]*log) {
	tell := func(s *core.Stream, gone bool) {
		for _, w := range b.onStream {
			if strings.HasPrefix(s.Name, w.prefix) {
				b.call(func() { w.changed(s, gone) })
			}
		}
	}
	current := map[core.StreamID]*log{}
	for _, l := range b.streams {
		current[l.stream.ID] = l
	}
	for _, name := range slices.Sorted(maps.Keys(old)) {
		was, is := old[name], current[old[name].stream.ID]
		if is == was {
			continue
		}
		if is != nil {
			if is.stream.Name != name {
				tell(was.stream, true)
			}
			was.stream = is.stream
			b.streams[is.stream.Name] = was
			was.setQueue(b.now)
			b.recordRole(was)
			tell(was.stream, false)
			b.turn(was)
			continue
		}
		delete(b.byID, was.stream.ID)
		tell(was.stream, true) // as on a node, watchers learn of it before consumers do
		was.end(b)
	}
	for _, name := range b.names("") {
		if l := b.streams[name]; b.byID[l.stream.ID] == nil {
			b.byID[l.stream.ID] = l
			l.setQueue(b.now)
			tell(l.stream, false)
		}
	}
	b.answerReads()
}
