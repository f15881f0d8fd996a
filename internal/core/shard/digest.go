package shard

import (
	"hash/fnv"

	"trine/internal/core"
)

// Digest is what one copy has applied, for comparing copies: equal indexes must have
// equal sums.
type Digest struct {
	Stream core.StreamID
	Name   string
	Leads  bool
	Bare   bool       // it is a witness's, which has nothing to compare
	Lone   bool       // it leads, and no other copy could take its place
	Last   core.Index // of its log
	Done   core.Index
	Next   core.Offset
	Sum    uint64
	Tail   int // bytes of it in memory
	Epoch  core.Epoch

	DiskStart core.Offset
	Manifest  *core.Manifest
}

// Digests gives a Digest of every copy on this disk. It is for tests: it encodes all.
func (s *Shard) Digests() []Digest {
	var ds []Digest
	for _, c := range s.list {
		if s.bare(c) {
			ds = append(ds, Digest{Stream: c.id, Name: s.nameOf(c), Bare: true, Last: c.rep.Status().Last,
				Done: c.done, Tail: c.rep.Tail().Bytes()})
			continue
		}
		h := fnv.New64a()
		h.Write(c.mem.Encode())
		switch {
		case c == s.agreed:
			h.Write(s.encodeCatalog())
		case c.q != nil:
			h.Write(c.q.Encode())
		}
		st := c.rep.Status()
		ds = append(ds, Digest{c.id, s.nameOf(c), c.leads, false, st.Lone, st.Last, c.done, c.next, h.Sum64(),
			c.rep.Tail().Bytes(), st.Epoch, c.start, c.mem.Manifest()})
	}
	return ds
}

// Survey returns the state of this node's replica of a stream without a step, or the zero value if it has none.
// It is for tests.
func (s *Shard) Survey(id core.StreamID) (about core.Survey) {
	s.survey(&core.SurveyAsk{Stream: id, Here: true}, func(v core.Survey, _ error) { about = v })
	return about
}

// LeaseValid reports whether this node would consider its lease valid at the given time. It is for tests.
func (s *Shard) LeaseValid(now core.Time) bool { return s.lease.Valid(now, s.machine.Voters()) }
