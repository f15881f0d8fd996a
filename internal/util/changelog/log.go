package changelog

import (
	"iter"
	"sync/atomic"
)

// Log has one writer and any number of readers.
type Log struct {
	newest    *batch
	completed atomic.Pointer[batch]
}

type batch struct {
	names []string
	next  atomic.Pointer[batch]
}

// New returns an empty log.
func New() *Log {
	l := &Log{newest: &batch{}}
	l.Complete()
	return l
}

// Begin records names before they change.
func (l *Log) Begin(names []string) {
	b := &batch{names: names}
	l.newest.next.Store(b)
	l.newest = b
}

// Complete records that the changes are visible everywhere. Later readers do not get them.
func (l *Log) Complete() { l.completed.Store(l.newest) }

// Follow returns the names of the changes that are not complete at the time of the call, including all later ones. Each
// iteration starts again at that point.
func (l *Log) Follow() iter.Seq[string] {
	start := l.completed.Load()
	return func(yield func(string) bool) {
		for b := start.next.Load(); b != nil; b = b.next.Load() {
			for _, name := range b.names {
				if !yield(name) {
					return
				}
			}
		}
	}
}
