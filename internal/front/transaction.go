package front

import (
	"cmp"
	"iter"

	"trine/internal/core"
)

// Tx is one attempt of an [Update]. It collects changes, and everything that was read to plan them. The changes take
// effect only if none of that has changed since the attempt began.
//
// A plan may also read a view that a watcher compiles from the metadata, such as the users or the routing table. It must
// use the view's lookups that take the Tx, which add their conditions with [Tx.Depend].
type Tx struct {
	cluster Cluster
	changed iter.Seq[string]
	reads   []core.Change // as conditions
	index   map[read]int  // in reads
	changes []core.Change

	// NoWait has the effect of core.Change.NoWait.
	NoWait bool
}

type read struct {
	kind readKind
	name string
}

type readKind uint8

const (
	readDocument readKind = iota
	readPrefix
	readStream
)

// usualReads is the number of reads of a binding, which is the most frequent transaction.
const usualReads = 4

func newTx(c Cluster) *Tx { return &Tx{cluster: c, changed: c.Changes(), index: map[read]int{}} }

// record adds a condition unless there is one for the same object, and returns its index.
func (tx *Tx) record(kind readKind, condition core.Change) int {
	r := read{kind, condition.Key}
	i, known := tx.index[r]
	if !known {
		if tx.reads == nil {
			tx.reads = make([]core.Change, 0, usualReads)
		}
		i, condition.Check = len(tx.reads), true
		tx.index[r], tx.reads = i, append(tx.reads, condition)
	}
	return i
}

// Get returns a document. The transaction depends on its revision, or on its absence.
func (tx *Tx) Get(key string) (core.Document, bool) {
	d, exists := tx.cluster.Get(key)
	tx.record(readDocument, core.Change{Key: key, Expect: cmp.Or(d.Revision, core.NoRevision)})
	return d, exists
}

// Depend is Get for a compiled view, which has the document's content already. Only a view's lookups should call it.
func (tx *Tx) Depend(key string) { _, _ = tx.Get(key) }

// List returns the documents with a prefix, which must end with a slash. The transaction fails if one is added, changed or
// deleted, so avoid a prefix under which clients create objects all the time.
func (tx *Tx) List(prefix string) []core.Document {
	core.Assert(prefix[len(prefix)-1] == '/', "prefix %q does not end with a slash", prefix)
	documents := tx.cluster.List(prefix)
	condition := &core.Condition{Count: len(documents)}
	for i := range documents {
		condition.Newest = max(condition.Newest, documents[i].Revision)
	}
	tx.record(readPrefix, core.Change{Key: prefix, If: condition})
	return documents
}

// StreamID returns the ID of a stream, or 0 if it does not exist. The transaction does not depend on its settings.
func (tx *Tx) StreamID(name string) core.StreamID {
	condition := &core.Condition{Stream: true}
	if s := tx.cluster.Lookup(name); s != nil {
		condition.ID = s.ID
	}
	tx.record(readStream, core.Change{Key: name, If: condition})
	return condition.ID
}

// Stream returns a stream, or nil. The transaction depends on its identity and on its core.Stream.Settings.
func (tx *Tx) Stream(name string) *core.Stream {
	tx.StreamID(name)
	s := tx.cluster.Lookup(name)
	if condition := tx.reads[tx.index[read{readStream, name}]].If; s != nil && condition.Settings == nil {
		condition.Settings, condition.Changing = s.Settings(), s.Changing
	}
	return s
}

// Apply adds changes. Storing a document or altering a stream counts as reading it. Deleting one does not, so that a
// deletion of many objects succeeds even if other clients delete some of them.
func (tx *Tx) Apply(changes ...core.Change) {
	for i := range changes {
		if c := &changes[i]; c.Alter != nil {
			tx.Stream(c.Stream)
		} else if c.Value != nil {
			tx.Depend(c.Key)
		}
	}
	tx.changes = append(tx.changes, changes...)
}

// Put stores a document.
func (tx *Tx) Put(key string, value []byte) { tx.Apply(core.Change{Key: key, Value: value}) }

// Overwrite is like Apply, but does not count as a read. Use it for values that do not depend on the previous ones, because
// clients that store them concurrently would otherwise conflict with each other.
func (tx *Tx) Overwrite(changes ...core.Change) { tx.changes = append(tx.changes, changes...) }

// Delete deletes a document if it exists.
func (tx *Tx) Delete(key string) { tx.Apply(core.Change{Key: key}) }

// DeleteUnchanged is like Delete, but counts as a read. Only one of two concurrent deletions succeeds, and neither deletes a
// document that was replaced in the meantime.
func (tx *Tx) DeleteUnchanged(key string) {
	tx.Depend(key)
	tx.Delete(key)
}

// Alter alters a stream.
func (tx *Tx) Alter(s *core.Stream, a core.Alteration) {
	tx.Apply(core.Change{Stream: s.Name, IfID: s.ID, Alter: &a})
}

// Changes returns the changes so far. The caller must not modify them.
func (tx *Tx) Changes() []core.Change { return tx.changes }

// outdated reports whether something that was read has changed on this node since the attempt began.
func (tx *Tx) outdated() bool {
	for name := range tx.changed {
		if _, ok := tx.index[read{readDocument, name}]; ok {
			return true
		}
		if _, ok := tx.index[read{readStream, name}]; ok {
			return true
		}
		for i := range len(name) {
			if name[i] != '/' {
				continue
			}
			if _, ok := tx.index[read{readPrefix, name[:i+1]}]; ok {
				return true
			}
		}
	}
	return false
}

// overtaken is like outdated, but also covers the objects that the transaction changes. If it is false after a
// synchronization, another attempt would fail in the same way.
func (tx *Tx) overtaken() bool {
	for _, c := range tx.changes {
		name := cmp.Or(c.Key, c.Stream)
		if c.Define != nil {
			name = c.Define.Name
		}
		tx.index[read{readDocument, name}] = -1
	}
	return tx.outdated()
}

// command returns the changes with their conditions.
func (tx *Tx) command() []core.Change {
	command := append(make([]core.Change, 0, len(tx.changes)+min(len(tx.reads), usualReads)), tx.changes...)
	covered := make([]bool, len(tx.reads))
	for i := range command {
		c := &command[i]
		if r, ok := tx.index[read{readDocument, c.Key}]; ok && !covered[r] {
			c.Expect, covered[r] = cmp.Or(c.Expect, tx.reads[r].Expect), true
		}
	}
	for i, condition := range tx.reads {
		if !covered[i] {
			command = append(command, condition)
		}
	}
	command[0].NoWait = command[0].NoWait || tx.NoWait
	return command
}
