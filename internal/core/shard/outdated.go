package shard

import (
	"trine/internal/core"
	"trine/internal/core/catalog"
)

// While the metadata is below core.OldestVersion, its changes accumulate, and no other replica is opened or published.
// No component therefore sees an older version, and the earlier release can still open the disk if the raise never happens.

// followOutdated replaces catalogChanged while the metadata is outdated. It keeps only the metadata group up to date.
func (s *Shard) followOutdated() {
	s.postponed = true
	s.nodesChanged()
	s.agreed.Assign(s.meta.Assignment(s.meta.Catalog.Stream(core.CatalogStream)))
}

// endPostponement takes care of the stored replicas that were deleted or moved away while the metadata was outdated. They
// were never opened, so nothing would remove them. It must precede the processing of the accumulated changes.
func (s *Shard) endPostponement(ch *catalog.Changes) {
	s.postponed = false
	for _, st := range ch.Gone {
		if rec := s.recovered[st.ID]; rec != nil {
			delete(s.recovered, st.ID)
			s.loop.Write(core.Write{Stream: st.ID, Road: rec.Road, Remove: true})
		}
	}
	for _, id := range ch.Streams {
		if st := s.meta.Catalog.Stream(id); s.recovered[id] != nil && !s.meta.PlacedHere(st) {
			s.newCopy(st) // its group may still need its vote
		}
	}
}
