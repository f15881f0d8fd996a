package monitor

import (
	"cmp"
	"context"
	"math"
	"slices"

	"trine/internal/core"
	"trine/internal/front"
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

// Ends limits consumer positions to the ends of their streams. It looks up each end once.
type Ends struct {
	log  front.Log
	ends map[core.StreamID]core.Offset // -1 if the stream is unavailable
	err  error
}

// NewEnds returns an Ends for one pass over the positions.
func NewEnds(log front.Log) *Ends { return &Ends{log: log, ends: map[core.StreamID]core.Offset{}} }

// Clamp returns at, or the end of the stream if that is lower. It reports false if the stream is unavailable.
func (e *Ends) Clamp(ctx context.Context, s core.StreamID, at core.Offset) (core.Offset, bool) {
	end, known := e.ends[s]
	if !known {
		read := core.Read{Parts: []core.ReadPart{{Stream: s, From: math.MaxInt64}}, FailFast: true}
		var err error
		end, err = front.Await(ctx, func(done func(core.Offset, error)) {
			e.log.Read(read, func(as []core.ReadAnswer) { done(as[0].Committed, as[0].Err) }) // returns only the offsets
		})
		if core.KindOf(err) != core.OutOfRange {
			if end = -1; core.KindOf(err) != core.NotExist {
				e.err = cmp.Or(e.err, err)
			}
		}
		e.ends[s] = end
	}
	return min(at, end), end >= 0
}

// Err returns why the first stream that exists was unavailable, or nil.
func (e *Ends) Err() error { return e.err }

// ErrIfLed is like Err, but returns nil if only streams without a reachable leader were unavailable.
func (e *Ends) ErrIfLed(c front.Core) error {
	nodes := c.Cluster().Nodes()
	for _, s := range c.Streams().List("") {
		if e.ends[s.ID] < 0 && slices.ContainsFunc(nodes, func(n core.NodeInfo) bool { return n.Node == s.Leader && n.Reachable() }) {
			return e.err
		}
	}
	return nil
}
