package txn

import (
	"slices"

	"trine/internal/core"
)

// Stored is the committed status of a transactional ID. After a promotion, the partitions can be ahead of it.
type Stored struct {
	ID string
	status
}

// Stored returns the status of each transactional ID. The coordinator does not have to lead.
func (c *Coordinator) Stored() (all []Stored) {
	for id, t := range c.ids {
		all = append(all, Stored{id, t.status})
	}
	return all
}

// Producers returns the producer IDs under which the transactional ID can have written.
func (s *Stored) Producers() []int64 {
	return slices.DeleteFunc([]int64{s.producer, s.previous, s.next}, func(id int64) bool { return id < 0 })
}

// Committing returns the partitions of a transaction that is committed but may lack markers.
func (s *Stored) Committing() []Partition {
	if s.state != PrepareCommit {
		return nil
	}
	return s.partitions
}

// Commits reports whether the records that a producer has open in a partition belong to the committed transaction,
// and not to a later one. lastMarker returns when the producer's previous transaction ended there.
func (s *Stored) Commits(p Partition, open *core.ProducerState, lastMarker func() core.Stamp) bool {
	switch {
	case open.Producer != s.producer || !slices.Contains(s.Committing(), p):
		return false
	case s.version >= versionBumps:
		return open.Epoch == int32(s.epoch)-1
	}
	// Version 1 keeps its epoch. The previous marker precedes the start of this transaction, and its own marker
	// follows the decision; the midpoint leaves the most room for differences between the nodes' clocks.
	return open.Epoch == int32(s.epoch) && (open.Marker < 0 || 2*lastMarker() < s.started+s.updated)
}

// Deletion returns the record that deletes the transactional ID. Its next producer gets a new producer ID.
func (s *Stored) Deletion() core.Record { return core.Record{Stamp: -1, Key: keyOf(s.ID)} }
