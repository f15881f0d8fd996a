package monitor

import (
	"context"

	"trine/internal/front/interop/sharing"
)

// Replicator is a Source that takes part in links to a standby cluster. Only the node that runs the link calls it.
type Replicator interface {
	Source
	// ExportPositions returns, as JSON, the current consumer positions that are in no copied stream, or nil.
	ExportPositions(ctx context.Context, l Link) ([]byte, error)
	// ImportPositions applies what ExportPositions returned in the other cluster.
	ImportPositions(ctx context.Context, l Link, positions []byte) error
	// TakeOver runs after the link's streams have become writable, and may run again after a failure. promoted
	// reports whether the other cluster may have had data that this one lacks.
	TakeOver(ctx context.Context, l Link, promoted bool) error
}

// Link is a link to a standby cluster, as one protocol sees it.
type Link struct {
	Whole   bool // it copies the whole cluster, which has no clients until the takeover is complete
	Selects func(topic string) bool
	Survey  *Survey
}

// Replicators returns the sources on this node that implement Replicator.
func (s *Survey) Replicators() (all []Replicator) {
	for _, source := range s.sources {
		if r, ok := source.(Replicator); ok {
			all = append(all, r)
		}
	}
	return all
}

// SetOffsets sets the offsets of a group at its coordinator. It fails with Conflict if the group has members.
func (s *Survey) SetOffsets(ctx context.Context, p sharing.Protocol, group string, at []Progress) error {
	k, err := s.keeper(p)
	for err == nil && len(at) > 0 {
		n := fitting(at)
		err, at = s.change(ctx, k, group, change{at: at[:n]}), at[n:]
	}
	return err
}
