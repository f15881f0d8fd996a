package standby

import (
	"bytes"
	"cmp"
	"reflect"
	"slices"

	"trine/internal/core"
)

const (
	putChangesMax   = 512
	putBytesMax     = 512 << 10
	failedRetryWait = 5 * core.Second
)

// definitions makes the local catalog match the primary's. It compares the two for each name that may differ, so
// every write can be repeated.
type definitions struct {
	f *follower

	streams    map[string]bool // the names to compare
	documents  map[string]bool // the keys to compare; true if the source was rewritten, even with the same value
	unresolved map[string]bool
	failed     map[string]string // names and keys that cannot be written, with the reason

	queue           []stagedKey // the keys of documents, in the order of writing; nil after a key was added
	retryUnresolved bool        // something that a document can refer to has changed
	convertAll      bool        // a local stream has another ID now

	sourceRevision core.Revision // the highest that was received
	batchSize      int           // shrinks after an error, to isolate the change that causes it
	busy           bool
}

type stagedKey struct {
	stage int
	key   string
}

// edit is a change, and the function that marks it as still to be done.
type edit struct {
	core.Change
	again func()
}

func (e *edit) name() string {
	if e.Define != nil {
		return e.Define.Name
	}
	return cmp.Or(e.Key, e.Stream)
}

func (d *definitions) init(f *follower) {
	*d = definitions{f: f, streams: map[string]bool{}, documents: map[string]bool{}, unresolved: map[string]bool{},
		failed: map[string]string{}, batchSize: putChangesMax}
}

// idle reports whether nothing is left to write, except for what has failed.
func (d *definitions) idle() bool {
	return !d.busy && len(d.streams)+len(d.documents) == 0 && !d.retryUnresolved && !d.convertAll
}

// findExtras schedules the removal of the local copies of streams that the primary no longer has.
func (d *definitions) findExtras() {
	for _, local := range d.f.w.selectedStreams() {
		if d.f.byName[local.Name] == nil && local.Role != core.RoleOwn {
			d.f.rounds.foundRemoval(local.Name)
		}
	}
}

func (d *definitions) compareDocument(key string, rewritten bool) {
	d.documents[key], d.queue = rewritten || d.documents[key], nil
}

// streamReplaced notes that a source stream has another local copy. Documents can refer to that by its ID.
func (d *definitions) streamReplaced(name string, hadCopy bool) {
	d.streams[name], d.retryUnresolved, d.convertAll = true, true, d.convertAll || hadCopy
}

// fillQueue lists the documents to compare.
func (d *definitions) fillQueue() {
	if d.convertAll {
		for key := range d.f.documents {
			d.compareDocument(key, false)
		}
	}
	if d.retryUnresolved {
		for key := range d.unresolved {
			d.compareDocument(key, false)
		}
		clear(d.unresolved)
	}
	if d.retryUnresolved, d.convertAll = false, false; d.queue != nil {
		return
	}
	for key := range d.documents {
		d.queue = append(d.queue, stagedKey{d.f.w.rules.Stage(key), key})
	}
	slices.SortFunc(d.queue, func(a, b stagedKey) int { return cmp.Or(cmp.Compare(a.stage, b.stage), cmp.Compare(a.key, b.key)) })
}

func (d *definitions) run() {
	if d.busy || d.f.stopped {
		return
	}
	edits := d.streamEdits()
	if len(edits) == 0 {
		edits = d.documentEdits()
	}
	if len(edits) == 0 {
		d.f.rounds.advance()
		return
	}
	changes := make([]core.Change, len(edits))
	for i, e := range edits {
		changes[i] = e.Change
	}
	d.busy = true
	d.f.w.put(changes, func(err error) {
		wait := core.Time(0)
		if err != nil {
			wait = retryInterval
			d.retry(edits, err)
		} else {
			d.batchSize = min(2*d.batchSize, putChangesMax)
		}
		d.f.after(wait, func() {
			d.busy = false
			d.run()
		})
	})
}

func (d *definitions) retry(edits []edit, err error) {
	switch core.KindOf(err) {
	case core.Invalid, core.TooLarge, core.Full, core.Refused, core.Locked:
		if len(edits) == 1 {
			e := edits[0]
			d.fail(e.name(), err.Error(), e.again)
			return
		}
		d.batchSize = len(edits) / 2
	}
	for _, e := range edits {
		e.again()
	}
}

// fail records why a stream or document cannot be written, and tries again later.
func (d *definitions) fail(name, reason string, again func()) {
	d.failed[name] = reason
	if s := d.f.byName[name]; s != nil && s.local == nil {
		d.f.setProblem(s, reason)
	}
	d.f.after(failedRetryWait, again)
}

func (d *definitions) streamEdits() (edits []edit) {
	size := sizeOf(d.f.w.env.Nodes())
	for _, name := range sortedKeys(d.streams) {
		if len(edits) == d.batchSize {
			break
		}
		again := func() { d.streams[name] = true }
		delete(d.streams, name)
		delete(d.failed, name)
		s, local := d.f.byName[name], d.f.w.env.Lookup(name)
		switch {
		case s == nil && (local == nil || local.Role != core.RoleFollowing):
		case local == nil:
			def := d.localDefinition(s, size)
			s.definedAt, s.blocked = d.f.w.env.Now().Wall, false
			edits = append(edits, edit{core.Change{Define: &def}, again})
		case local.Role != core.RoleFollowing:
			d.fail(name, "the standby has a stream of its own with this name", again)
		case s != nil && s.blocked:
		case s == nil && d.f.rounds.removedStreams[name] != 0 && forwards(local.Queue): // a round releases it
		case s == nil || d.f.w.originOf(local) != s.Origin:
			edits = append(edits, edit{core.Change{Stream: name, IfID: local.ID}, again})
			if s != nil {
				again() // to define its successor
			}
		default:
			if a := d.alteration(s, local, size); a != nil {
				edits = append(edits, edit{core.Change{Stream: name, IfID: local.ID, Alter: a}, again})
			}
		}
	}
	return edits
}

func (d *definitions) localDefinition(s *stream, size clusterSize) core.Definition {
	def := d.f.w.rules.Definition(s.Definition)
	def.Policy, def.Role, def.Origin = size.fit(def.Policy), core.RoleFollowing, s.Origin
	def.Keep = copiedKeep(def.Keep)
	return def
}

// copiedKeep returns the retention settings that a link copies. With Tiering.Discard, the standby would delete what its
// own disks lack, although the primary may still have it. What the primary deletes arrives as a trim instead.
func copiedKeep(k core.Keep) core.Keep {
	k.Tier.Discard = false
	return k
}

// alteration returns what makes a local stream's settings match its source's, or nil.
func (d *definitions) alteration(s *stream, local *core.Stream, size clusterSize) *core.Alteration {
	def := d.localDefinition(s, size)
	var a core.Alteration
	// After a switch to a smaller cluster, the source's policy is a weakened copy of the local one.
	if local.Policy != def.Policy && d.f.size.fit(local.Policy) != s.Policy {
		a.Policy = &def.Policy
	}
	if local.Keep != def.Keep {
		a.Keep = &def.Keep
	}
	if def.Queue != nil && !reflect.DeepEqual(local.Queue, def.Queue) {
		a.Queue = def.Queue
	}
	if !bytes.Equal(local.Labels, def.Labels) {
		a.Labels = append([]byte{}, def.Labels...)
	}
	if a.Policy == nil && a.Keep == nil && a.Queue == nil && a.Labels == nil {
		return nil
	}
	return &a
}

// documentEdits returns changes to documents of the lowest stage that has any.
func (d *definitions) documentEdits() (edits []edit) {
	d.fillQueue()
	size, stage := 0, 0
	for ; len(d.queue) > 0; d.queue = d.queue[1:] {
		if len(edits) > 0 && (len(edits) == d.batchSize || size > putBytesMax || d.queue[0].stage != stage) {
			break
		}
		key := d.queue[0].key
		stage = d.queue[0].stage
		rewritten := d.documents[key]
		delete(d.documents, key)
		delete(d.failed, key)
		var source *core.Document
		if doc, found := d.f.SourceDocument(key); found {
			source = &doc
		}
		value, resolved := d.f.w.rules.Document(key, source, d.f)
		if !resolved {
			d.unresolved[key], value = true, nil
		}
		local, exists := d.f.w.env.Get(key)
		if exists == (value != nil) && bytes.Equal(local.Value, value) && (!rewritten || !exists) {
			continue
		}
		// The condition stops a write with an unknown outcome from taking effect after its retry.
		change := core.Change{Key: key, Value: value, Expect: cmp.Or(local.Revision, core.NoRevision)}
		edits = append(edits, edit{change, func() { d.compareDocument(key, rewritten) }})
		size += len(key) + len(value)
	}
	return edits
}
