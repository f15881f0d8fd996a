package index

import (
	"iter"
	"maps"
	"math"
	"runtime"
	"slices"
	"sync"

	"trine/internal/core"
	"trine/internal/journal/filecache"
	"trine/internal/journal/format"
)

// Config has the settings for New.
type Config struct {
	SegmentBytes int64                      // default size limit of a segment
	Warn         func(string)               // receives a description of each note that cannot be applied
	OnCorruption func(core.StreamID, error) // if not nil, is called without the lock for a stream's first corruption
}

// Index maps stream IDs to their state. Its methods take the lock, unless their name ends in Locked.
type Index struct {
	files *filecache.Cache
	cfg   Config

	sync.Mutex // guards the following fields and the streams
	streams    map[core.StreamID]*Stream
	rules      map[core.StreamID]core.LocalRules
	byLog      map[uint64][]*Stream // the streams with frames in each generation of the log
	applied    uint64               // sequence number of the last applied write
	recovering bool
	deleted    bool // see NeedsPurgeLocked
	reclaimed  Queue

	discardedSpans []format.Part
}

// New returns an empty index, which is in recovery until EndRecovery.
func New(files *filecache.Cache, cfg Config) *Index {
	return &Index{files: files, cfg: cfg,
		streams: map[core.StreamID]*Stream{}, rules: map[core.StreamID]core.LocalRules{},
		byLog: map[uint64][]*Stream{}, recovering: true}
}

// GetLocked returns a stream, or nil.
func (idx *Index) GetLocked(id core.StreamID) *Stream { return idx.streams[id] }

// GetOrCreateLocked returns a stream, and adds it if it is new.
func (idx *Index) GetOrCreateLocked(id core.StreamID) *Stream {
	s := idx.streams[id]
	if s == nil {
		s = &Stream{ID: id}
		idx.streams[id] = s
	}
	return s
}

// PutLocked adds or replaces a stream.
func (idx *Index) PutLocked(s *Stream) { idx.streams[s.ID] = s }

// DeleteLocked forgets a stream that no file refers to.
func (idx *Index) DeleteLocked(id core.StreamID) { delete(idx.streams, id) }

// LenLocked returns the number of streams, including removed ones.
func (idx *Index) LenLocked() int { return len(idx.streams) }

// AllLocked returns the streams in no particular order.
func (idx *Index) AllLocked() iter.Seq[*Stream] { return maps.Values(idx.streams) }

// IDsLocked returns the IDs of all streams in ascending order.
func (idx *Index) IDsLocked() []core.StreamID { return slices.Sorted(maps.Keys(idx.streams)) }

// Scan calls visit for each stream, with the index lock held. It releases the lock regularly, because the event loops and
// the writers need it. A stream that is added or removed meanwhile may be omitted.
func (idx *Index) Scan(visit func(*Stream)) {
	idx.Lock()
	defer idx.Unlock()
	n := 0
	for _, s := range idx.streams {
		visit(s)
		n++
		if n%256 == 0 {
			idx.Unlock()
			runtime.Gosched() // otherwise this goroutine takes the lock again before a waiting one runs
			idx.Lock()
		}
	}
}

// RulesLocked returns a stream's local rules.
func (idx *Index) RulesLocked(id core.StreamID) core.LocalRules { return idx.rules[id] }

// SetRulesLocked replaces a stream's local rules.
func (idx *Index) SetRulesLocked(id core.StreamID, rules core.LocalRules) {
	if rules == (core.LocalRules{}) {
		delete(idx.rules, id)
	} else {
		idx.rules[id] = rules
	}
}

// RuleCountLocked returns the number of streams with local rules.
func (idx *Index) RuleCountLocked() int { return len(idx.rules) }

// SegmentBytesLocked returns the size at which a stream's segments are closed.
func (idx *Index) SegmentBytesLocked(s *Stream) int64 {
	if s.Retention != nil && s.Retention.SegmentBytes > 0 {
		return s.Retention.SegmentBytes
	}
	return idx.cfg.SegmentBytes
}

// SegmentAgeLocked returns the age in milliseconds at which the stream's segments are closed.
func (idx *Index) SegmentAgeLocked(s *Stream) int64 {
	if s.Retention == nil {
		return math.MaxInt64
	}
	age := s.Retention.SegmentAgeMs()
	if lag := idx.rules[s.ID].MaxCompactionLagMs; lag > 0 && s.Retention.Compact {
		age = min(age, lag)
	}
	return age
}

// OpenSegment returns a copy of the open segment, which is zero if there is none, and whether the next write must close
// it.
func (idx *Index) OpenSegment(s *Stream, catchUp bool) (p format.Part, roll bool) {
	idx.Lock()
	defer idx.Unlock()
	return idx.OpenSegmentLocked(s, catchUp)
}

// OpenSegmentLocked is like OpenSegment.
func (idx *Index) OpenSegmentLocked(s *Stream, catchUp bool) (p format.Part, roll bool) {
	if o := s.OpenSegment(catchUp); o != nil {
		p = *o
	}
	return p, s.MustRoll || p.Bytes() >= idx.SegmentBytesLocked(s)
}
