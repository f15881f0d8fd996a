package catalog

import (
	"slices"

	"trine/internal/core"
)

// idSet is a set of streams that is read in order. It updates the order when it is read after a change, so that a fence
// that moves ten thousand streams costs one sort, and the removal of one stream costs none.
type idSet struct {
	at      map[core.StreamID]struct{}
	sorted  []core.StreamID
	changed []core.StreamID // added or removed, which sorted does not show yet
}

func (s *idSet) add(id core.StreamID) {
	if s.at == nil {
		s.at = make(map[core.StreamID]struct{})
	}
	if _, there := s.at[id]; there {
		return
	}
	s.at[id] = struct{}{}
	if n := len(s.sorted); n == 0 || s.sorted[n-1] < id { // new streams have the highest ids
		s.sorted = append(s.sorted, id)
	} else {
		s.noteChange(id)
	}
}

func (s *idSet) remove(id core.StreamID) {
	if _, there := s.at[id]; there {
		delete(s.at, id)
		s.noteChange(id)
	}
}

// changesPendingMax limits the memory of a set that is never read, and the work of the next read.
const changesPendingMax = 4096

func (s *idSet) noteChange(id core.StreamID) {
	if s.changed = append(s.changed, id); len(s.changed) > min(len(s.at), changesPendingMax) {
		s.merge()
	}
}

// merge applies the changes to a copy of sorted.
func (s *idSet) merge() {
	slices.Sort(s.changed)
	merged, rest := make([]core.StreamID, 0, len(s.at)), s.sorted
	for _, id := range slices.Compact(s.changed) {
		i, found := slices.BinarySearch(rest, id)
		if merged, rest = append(merged, rest[:i]...), rest[i:]; found {
			rest = rest[1:]
		}
		if s.has(id) {
			merged = append(merged, id)
		}
	}
	s.sorted, s.changed = append(merged, rest...), nil
}

func (s *idSet) set(id core.StreamID, in bool) {
	if in {
		s.add(id)
	} else {
		s.remove(id)
	}
}

func (s *idSet) has(id core.StreamID) bool {
	_, there := s.at[id]
	return there
}

func (s *idSet) size() int {
	if s == nil {
		return 0
	}
	return len(s.at)
}

// list gives the set in order. It stays as it is while the set changes, so that a
// loop over it may move its streams elsewhere; it is not the caller's to write to.
func (s *idSet) list() []core.StreamID {
	if s == nil {
		return nil
	}
	if len(s.changed) > 0 {
		s.merge()
	}
	return s.sorted[:len(s.sorted):len(s.sorted)]
}
