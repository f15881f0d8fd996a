package catalog

import (
	"slices"

	"trine/internal/core"
)

// This file encodes the commands that only earlier releases propose.

// Register begins a run of a node: an older run of it is over. A node that is not
// known joins; a disk that is not known replaces the node's disk, where the run on
// that one is fenced.
func Register(p core.Peer, r Registration) []byte {
	w := begin(kindRegister)
	w.peer(p)
	w.string(r.Rack)
	w.addresses(r.Addresses)
	w.bool(r.Clean)
	w.bool(r.SameBoot)
	w.uint(uint64(len(r.Damaged) + len(r.Unflushed)))
	for _, id := range slices.Concat(r.Damaged, r.Unflushed) {
		w.uint(uint64(id))
	}
	return w.b
}

// InSync changes in-sync sets, of many streams in one entry. An item is refused
// alone, where its stream has moved on; Result.IDs names the refused items' streams.
func InSync(cs []InSyncChange) []byte {
	w := begin(kindInSync)
	w.uint(uint64(len(cs)))
	for _, c := range cs {
		w.uint(uint64(c.Stream))
		w.uint(uint64(c.Gen))
		w.int(int64(c.Epoch))
		w.uint(uint64(c.Disk))
		w.bool(c.Add)
	}
	return w.b
}

// Report says where copies on one disk end, of streams in Catalog.Asked: of which
// every copy that counts may lack something.
func Report(by core.Peer, ends []LogEnd) []byte {
	w := begin(kindReport)
	w.peer(by)
	w.uint(uint64(len(ends)))
	for _, e := range ends {
		w.uint(uint64(e.Stream))
		w.int(int64(e.Epoch))
		w.int(int64(e.Index))
	}
	return w.b
}
