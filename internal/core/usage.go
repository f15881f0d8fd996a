package core

import "trine/internal/core/wire"

// DiskUsage is a node's report on the space of its disk. The metadata leader plans moves with it.
type DiskUsage struct {
	Free     int64         // negative if unknown
	Reserved int64         // the node rejects new messages if no more than this is free
	Streams  []StreamUsage // sorted by ID; it omits empty streams
	Idle     Time          // since the node last stored entries that it fetched from a peer

	Rebuilds []Rebuild // not sent between nodes
}

// StreamUsage is the space that one replica takes.
type StreamUsage struct {
	Stream  StreamID
	Bytes   int64 // of its log
	Fetched int64 // of an unfinished catch-up, repair or backfill
}

// Rebuild is the progress of a replica that fetches its log from a peer, or that has to.
type Rebuild struct {
	Stream  StreamID
	Reached Offset // the records from here on remain to be fetched
	Lacking int64  // the additional free space for which a backfill waits
}

// Of returns the usage of one stream.
func (u *DiskUsage) Of(id StreamID) StreamUsage {
	for rest := u.Streams; len(rest) > 0; {
		switch middle := len(rest) / 2; {
		case rest[middle].Stream < id:
			rest = rest[middle+1:]
		case rest[middle].Stream > id:
			rest = rest[:middle]
		default:
			return rest[middle]
		}
	}
	return StreamUsage{Stream: id}
}

// Fields encodes or decodes u between nodes.
func (u *DiskUsage) Fields(c *wire.Coder) {
	wire.Int(c, 1, &u.Free)
	wire.Int(c, 2, &u.Reserved)
	wire.List(c, 3, &u.Streams, func(s *StreamUsage, c *wire.Coder) {
		wire.Uint(c, 1, &s.Stream)
		wire.Int(c, 2, &s.Bytes)
		wire.Int(c, 3, &s.Fetched)
	})
	wire.Int(c, 4, &u.Idle)
}

// Headroom returns how much space copies of replicas leave for live writes: a tenth of what the node can use.
func (u *DiskUsage) Headroom() int64 {
	capacity := u.Free
	for _, s := range u.Streams {
		capacity += s.Bytes + s.Fetched
	}
	return capacity / 10
}

// SpaceToFree returns how much space must be freed to make up for a shortage. The headroom takes a tenth of it.
func SpaceToFree(shortage int64) int64 { return shortage + (shortage+8)/9 }
