package tier

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
)

const (
	batchBytes  = 100 // of the batches from newBatch, which have two records
	uploadBatch = 3   // the most batches in the response to an upload's read
)

var notFound = core.Found{Offset: -1, Stamp: -1}

// fakeNode implements Node. A request takes effect at once, and its response follows as an event.
type fakeNode struct {
	w        *world
	logs     []*fakeLog
	docs     map[string]core.Document
	unsynced map[string]core.Document // visible after the next Sync
	revision core.Revision

	reads     []core.Read
	limits    []core.WriteLimit
	delaying  bool // the response to LimitWrites
	stalled   bool // as in the last poll
	borrowed  int  // responses whose buffers are not freed
	conflicts int  // refused updates of manifests
}

// fakeLog is a stream. It remembers all batches, including those that are deleted or released.
type fakeLog struct {
	w *world
	core.Stream
	follower bool // this node does not lead it
	unsynced bool // List omits it until the next Sync

	batches                [][]byte
	start, localStart, end core.Offset
	open                   []core.Offset // the first offsets of open transactions
	aborted                []abortedSpan
	extraPending           int64

	manifest *core.Manifest
	data     []core.TierObject    // the manifest's data objects, including those in indexes
	unlisted map[string]core.Time // when each key was last in the manifest
}

func uploading() core.Keep { return core.Keep{Tier: core.Tiering{Upload: true}} }

func (n *fakeNode) addLog(keep core.Keep) *fakeLog {
	l := &fakeLog{w: n.w, unlisted: map[string]core.Time{}}
	l.ID, l.Epoch, l.Keep = core.StreamID(len(n.logs)+1), 7, keep
	l.Name = fmt.Sprint("log-", l.ID)
	n.logs = append(n.logs, l)
	return l
}

func (n *fakeNode) find(id core.StreamID) *fakeLog {
	if i := slices.IndexFunc(n.logs, func(l *fakeLog) bool { return l.ID == id }); i >= 0 {
		return n.logs[i]
	}
	return nil
}

// newBatch returns two records with the timestamps stamp-1 and stamp, or without timestamps if stamp is -1.
func newBatch(stamp core.Stamp) []byte {
	var b record.Builder
	b.Reset(0, 0, -1)
	b.Add(&core.Record{Stamp: stamp - 1, Value: make([]byte, 12)})
	b.Add(&core.Record{Stamp: stamp, Value: make([]byte, 13)})
	return bytes.Clone(b.Finish())
}

func header(batch []byte) record.Header {
	h, _ := record.Parse(batch)
	return h
}

func (l *fakeLog) append(batches ...[]byte) {
	for _, b := range batches {
		record.SetBase(b, l.end, l.Epoch)
		l.batches, l.end = append(l.batches, b), header(b).Next()
	}
}

func (l *fakeLog) write(batches int) *fakeLog {
	for range batches {
		l.append(newBatch(l.w.Now().Wall))
	}
	return l
}

// between returns the batches that have offsets from from up to to, and the index of the first.
func (l *fakeLog) between(from, to core.Offset) ([][]byte, int) {
	position := func(o core.Offset) int {
		i, _ := slices.BinarySearchFunc(l.batches, o+1, func(b []byte, o core.Offset) int { return int(header(b).Next() - o) })
		return i
	}
	return l.batches[position(from):max(position(from), position(to))], position(from)
}

// store uploads batches as one object, without the service.
func (l *fakeLog) store(created core.Stamp, batches ...[]byte) {
	if l.manifest == nil {
		l.apply(core.ManifestUpdate{Op: core.ManifestOpen, Directory: fmt.Sprintf("cluster/%d/first", l.ID)})
	}
	o := core.TierObject{Base: l.end, ID: l.w.Random(), Created: created}
	l.append(batches...)
	l.put(core.ManifestAdd, &o, buildData(&o, batches, nil, l.w.opt.BlockBytes))
}

// history stores objects of four batches, which are eight offsets.
func (l *fakeLog) history(objects int) *fakeLog {
	for now := l.w.Now().Wall; objects > 0; objects-- {
		l.store(now, newBatch(now), newBatch(now), newBatch(now), newBatch(now))
	}
	return l
}

// index moves objects into an index without the service, and returns its key.
func (l *fakeLog) index(objects int) string {
	o := core.TierObject{ID: l.w.Random(), Created: l.w.Now().Wall}
	return l.put(core.ManifestIndex, &o, buildIndex(&o, l.manifest.DataObjects()[:objects]))
}

func (l *fakeLog) put(op core.ManifestOp, o *core.TierObject, parts [][]byte) string {
	key := Key(l.manifest.Directory, o)
	l.w.objects[key], l.w.written[key] = slices.Concat(parts...), slices.Concat(parts...)
	equal(l.w, "update of the manifest", l.apply(core.ManifestUpdate{Op: op, Directory: l.manifest.Directory, Object: o}), true)
	return key
}

// release removes all uploaded records from the disk.
func (l *fakeLog) release() *fakeLog {
	l.apply(core.ManifestUpdate{Op: core.ManifestRelease, Directory: l.manifest.Directory, Local: l.manifest.End})
	return l
}

// key returns the key of the manifest's ith data object.
func (l *fakeLog) key(i int) string { return Key(l.manifest.Directory, &l.data[i]) }

func (l *fakeLog) at(i int) *location { return &location{l.ID, l.manifest.Directory, l.data[i]} }

// keys returns the keys of all objects that the manifest needs.
func (l *fakeLog) keys() (keys []string) {
	for i := range l.data {
		keys = append(keys, l.key(i))
	}
	for i := 0; l.manifest.HasObjects() && i < len(l.manifest.Objects) && l.manifest.Objects[i].Listed > 0; i++ {
		keys = append(keys, Key(l.manifest.Directory, &l.manifest.Objects[i]))
	}
	return keys
}

// ends returns the offset that follows each data object.
func (l *fakeLog) ends() (ends []core.Offset) {
	for _, o := range l.data {
		ends = append(ends, o.Next)
	}
	return ends
}

func (l *fakeLog) trim(start core.Offset) {
	for _, key := range l.keys() {
		l.unlisted[key] = l.w.now
	}
	l.start, l.localStart = max(l.start, start), max(l.localStart, start)
	l.manifest, l.data = l.manifest.Trimmed(start), core.ObjectsFrom(l.data, start)
}

func (l *fakeLog) apply(u core.ManifestUpdate) (ok bool) {
	if l.manifest.ReopenedBy(&u) {
		l.manifest = nil
	}
	if _, ok = l.manifest.Updated(&u); !ok {
		return false
	}
	switch u.Op {
	case core.ManifestAdd:
		l.data = append(l.data, *u.Object)
	case core.ManifestRelease:
		l.localStart = max(l.localStart, u.Local)
	case core.ManifestDiscard:
		l.trim(l.manifest.Local)
		l.data = nil
	}
	l.manifest, _ = l.manifest.Updated(&u)
	return true
}

// verify checks that the bucket has what an update promises.
func (l *fakeLog) verify(u *core.ManifestUpdate) {
	switch o := u.Object; u.Op {
	case core.ManifestAdd:
		batches, first := l.between(o.Base, o.Next)
		stored := l.w.objects[Key(u.Directory, o)]
		if int64(len(stored)) != o.Bytes+o.FooterBytes || !bytes.Equal(stored[:o.Bytes], slices.Concat(batches...)) || o.Next > l.stable() {
			l.w.Fatalf("%+v does not consist of the stable batches at its offsets", o)
		}
		equal(l.w, "last entry", core.EntryID{Index: u.LastIndex, Epoch: u.LastEpoch},
			core.EntryID{Index: core.Index(first + len(batches)), Epoch: header(batches[len(batches)-1]).Epoch})
	case core.ManifestIndex:
		equal(l.w, "contents of the index", DecodeIndex(l.w.objects[Key(u.Directory, o)]), l.manifest.DataObjects()[:o.Listed])
	case core.ManifestRelease:
		for i, o := range l.data {
			if o.Next > l.manifest.Local && o.Base < u.Local && !l.w.checked[l.key(i)] {
				l.w.Fatalf("%s was released before its footer was read", l.key(i))
			}
		}
	}
}

func (l *fakeLog) stable() core.Offset { return slices.Min(append([]core.Offset{l.end}, l.open...)) }

func (l *fakeLog) figures() *core.TierFigures {
	f := &core.TierFigures{Stream: new(l.Stream), Manifest: l.manifest, LocalStart: l.localStart, Stable: l.stable(), Committed: l.end}
	pending, _ := l.between(f.NextUpload(), l.end)
	f.PendingBytes = int64(len(slices.Concat(pending...))) + l.extraPending
	f.PendingBytesMin = f.PendingBytes / 2
	return f
}

func (l *fakeLog) abortedIn(from, to core.Offset) (spans []core.Span) {
	for _, a := range l.aborted {
		if a.First < to && from <= a.marker {
			spans = append(spans, a.Span)
		}
	}
	slices.SortFunc(spans, func(a, b core.Span) int { return int(a.First - b.First) })
	return spans
}

func (l *fakeLog) read(r *core.Read, p core.ReadPart) (a core.ReadAnswer) {
	a = core.ReadAnswer{Start: l.start, Committed: l.end, Stable: l.stable(), Epoch: l.Epoch}
	switch {
	case p.IfEpoch != 0 && p.IfEpoch != l.Epoch:
		a.Err = core.Fail("read", core.Fenced, "")
	case p.LastEpoch > l.Epoch:
		a.Diverging = &core.EpochStart{}
	case p.From < l.start:
		a.Err = core.Fail("read", core.OutOfRange, "")
	case p.From < l.localStart:
		objects := core.ObjectsFrom(l.manifest.Objects, p.From)
		a.Remote = &core.Remote{Directory: l.manifest.Directory, Start: l.start, Objects: objects[:min(len(objects), 2)]}
		a.Err = core.Fail("read", core.Unavailable, "the records are in tiered storage")
	default:
		limit, size := l.end, 0
		if r.Stable {
			limit = a.Stable
		}
		batches, first := l.between(p.From, limit)
		for i, b := range batches {
			if size += len(b); i > 0 && size > p.BytesMax || r.Identify && i == uploadBatch {
				break
			}
			a.Batches, a.Aborted = append(a.Batches, bytes.Clone(b)), l.abortedIn(p.From, header(b).Next())
			a.Entries = append(a.Entries, core.EntryID{Index: core.Index(first + i + 1), Epoch: header(b).Epoch})
		}
		if lent := a.Batches; r.Borrow && lent != nil {
			l.w.borrowed++
			a.Lent = &core.Lent{Back: []func(){func() {
				l.w.borrowed--
				for _, b := range lent {
					clear(b)
				}
			}}}
		}
	}
	return a
}

// Read looks for new records every 100 ms while it waits.
func (n *fakeNode) Read(r core.Read, done func([]core.ReadAnswer)) {
	n.reads = append(n.reads, r)
	_, err := n.w.request("Read", "")
	deadline := n.w.now + r.Wait
	var try func()
	try = func() {
		answers, waits := make([]core.ReadAnswer, len(r.Parts)), r.BytesMin > 0 && n.w.now < deadline
		for i, p := range r.Parts {
			if answers[i].Err = err; err == nil {
				answers[i] = n.find(p.Stream).read(&r, p)
			}
			waits = waits && answers[i].Err == nil && answers[i].Diverging == nil && answers[i].Batches == nil
		}
		if waits {
			n.w.After(100*core.Millisecond, try)
		} else {
			n.w.respond(func() { done(answers) })
		}
	}
	try()
}

// lookup scans the records from an offset on.
func (l *fakeLog) lookup(f core.Find, from core.Offset) core.Found {
	found := notFound
	for _, b := range l.batches {
		_ = record.Each(b, 1<<20, func(o core.Offset, r *core.Record) bool {
			if o >= from && (f.Kind == core.FindLastest && r.Stamp > found.Stamp || f.Kind == core.FindStamp && r.Stamp >= f.Stamp && found.Offset < 0) {
				found = core.Found{Offset: o, Stamp: r.Stamp, Epoch: header(b).Epoch}
			}
			return true
		})
	}
	return found
}

func (n *fakeNode) Find(f core.Find, done func(core.Found, error)) {
	found := notFound
	_, err := n.w.request("Find", "")
	switch l := n.find(f.Stream); {
	case l == nil:
		err = core.Fail("find", core.NotExist, "")
	case f.Kind == core.FindStamp || f.Kind == core.FindLastest:
		if found = l.lookup(f, l.localStart); l.start < l.localStart {
			objects := slices.DeleteFunc(slices.Clone(l.manifest.Objects), func(o core.TierObject) bool { return o.Base >= l.localStart })
			found.Remote = &core.Remote{Directory: l.manifest.Directory, Start: l.start, Objects: objects}
		}
	case err != nil:
	case f.Kind == core.FindStart:
		found.Offset = l.start
	case l.manifest.HasObjects():
		found.Offset = l.manifest.End
	}
	n.w.respond(func() { done(found, err) })
}

func (n *fakeNode) Tiered(poll core.TierPoll, done func([]*core.TierFigures)) {
	_, _ = n.w.request("Poll", "") // it cannot fail
	n.stalled = poll.Stalled
	var all []*core.TierFigures
	for _, l := range n.logs {
		if !l.follower && (l.Keep.Tier.Upload || l.manifest != nil || poll.Also != nil && poll.Also(&l.Stream)) {
			all = append(all, l.figures())
		}
	}
	n.w.respond(func() { done(all) })
}

// Tier has the key "read" or "trim", or the name of the update.
func (n *fakeNode) Tier(r core.TierRequest, done func(*core.TierFigures, error)) {
	key := "read"
	if r.Update != nil {
		key = []string{"", "open", "add", "index", "release", "discard", "close"}[r.Update.Op]
	} else if r.Trim != 0 {
		key = "trim"
	}
	apply, err := n.w.request("Tier", key)
	switch l := n.find(r.Stream); {
	case l == nil || l.follower:
		err = core.Fail("update", core.NotLeader, "")
	case !apply:
	case r.Update == nil && r.Trim != 0:
		l.trim(r.Trim)
	case r.Update != nil:
		if _, fits := l.manifest.Updated(r.Update); fits {
			l.verify(r.Update)
		}
		if !l.apply(*r.Update) {
			n.conflicts, err = n.conflicts+1, core.Fail("update", core.Conflict, "")
		}
	}
	var f *core.TierFigures
	if err == nil {
		f = n.find(r.Stream).figures()
	}
	n.w.respond(func() { done(f, err) })
}

func (n *fakeNode) LimitWrites(l core.WriteLimit, done func(bool)) {
	_, _ = n.w.request("Limit", "") // it cannot fail
	n.limits = append(n.limits, l)
	n.w.respond(func() { done(n.delaying) })
}

func (n *fakeNode) List(string) (streams []*core.Stream) {
	for _, l := range n.logs {
		if !l.unsynced {
			streams = append(streams, &l.Stream)
		}
	}
	return streams
}

func (n *fakeNode) Get(key string) (core.Document, bool) {
	doc, found := n.docs[key]
	return doc, found
}

func (n *fakeNode) setDocument(key string, value []byte) {
	n.revision++
	if n.docs[key] = (core.Document{Key: key, Value: value, Revision: n.revision}); value == nil {
		delete(n.docs, key)
	}
}

func (n *fakeNode) Put(changes []core.Change, done func(core.Revision, error)) {
	c := changes[0]
	apply, err := n.w.request("Put", c.Key)
	if doc, found := n.docs[c.Key]; found && c.Expect != doc.Revision || !found && c.Expect != core.NoRevision {
		err = core.Fail("put", core.Conflict, "")
	} else if apply {
		n.setDocument(c.Key, c.Value)
	}
	n.w.respond(func() { done(n.revision, err) })
}

func (n *fakeNode) Sync(done func(error)) {
	_, err := n.w.request("Sync", "")
	if err == nil {
		maps.Copy(n.docs, n.unsynced)
		clear(n.unsynced)
		for _, l := range n.logs {
			l.unsynced = false
		}
	}
	n.w.respond(func() { done(err) })
}
