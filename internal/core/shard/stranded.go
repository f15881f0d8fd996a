package shard

import (
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/core/catalog"
)

// A master whose node comes back with an empty disk has lost what it had, and its stream elects nobody.
// Who leads the catalog then has the longest copy that is left lead it: it serves what it has, fills the
// master's new disk, and hands over to that as to any preferred copy.

const (
	strandedAfter = 5 * core.Second // for an operator's slip, or a disk that comes a little later
	strandedMost  = 64              // decided about in one beat
)

// stranded is what is known of one such stream.
type stranded struct {
	since  core.Time
	asking bool
}

// tendStranded looks for such streams, and finds each a leader.
func (s *Shard) tendStranded() {
	if !s.agreed.leads || !s.member {
		s.strandeds = nil
		return
	}
	ids := s.machine.Stranded()
	if len(ids) == 0 {
		s.strandeds = nil
		return
	}
	known := s.strandeds
	s.strandeds = make(map[core.StreamID]*stranded, len(ids))
	for _, id := range ids {
		k := known[id]
		if k == nil {
			k = &stranded{since: s.now.Mono}
		}
		s.strandeds[id] = k
	}
	asked := 0
	for _, id := range ids {
		if k := s.strandeds[id]; !k.asking && s.now.Mono-k.since >= strandedAfter && asked < strandedMost {
			asked++
			s.surveyStranded(id, k)
		}
	}
}

// surveyStranded asks the copies that are left how far they are, and has the longest lead.
func (s *Shard) surveyStranded(id core.StreamID, k *stranded) {
	ms := s.machine.Standing(id)
	if len(ms) == 0 {
		return // nobody has anything of it
	}
	k.asking = true
	ends, left := make([]core.Survey, len(ms)), len(ms)
	missing := false
	for i, m := range ms {
		took := func(v core.Survey, err error) {
			ends[i], missing = v, missing || err != nil
			if left--; left > 0 {
				return
			}
			if k.asking = false; missing {
				k.since = s.now.Mono // all are asked again
				return
			}
			best := 0
			for j := range ends {
				if cmp.Or(cmp.Compare(ends[j].Held, ends[best].Held), cmp.Compare(ends[j].End, ends[best].End)) > 0 {
					best = j
				}
			}
			s.leadStranded(id, ms[best], k)
		}
		if m.Node == s.cfg.Self.Node {
			s.survey(&core.SurveyAsk{Stream: id, Here: true}, took)
			continue
		}
		ask := s.request(m.Node, &core.SurveyAsk{Stream: id, Here: true}, told(took, core.Survey{}))
		s.timers.Add(s.now.Mono+errandWait, func() { s.unanswered(ask) })
	}
}

// leadStranded has a copy lead, unless the disk came back meanwhile.
func (s *Shard) leadStranded(id core.StreamID, m core.Member, k *stranded) {
	if s.strandeds[id] != k || !slices.Contains(s.machine.Stranded(), id) {
		return
	}
	name := s.machine.Stream(id).Name
	s.note(4, "the master's disk was lost; promoting another replica", "stream", name, "node", m.Node)
	k.asking = true
	s.propose(catalog.Decide(name, m.Disk), func(core.Index, []byte, error) { k.asking, k.since = false, s.now.Mono })
}
