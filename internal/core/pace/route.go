package pace

import "trine/internal/core"

// BulkMax is the largest number of bulk connections between two nodes.
const BulkMax = 8

// LargeBytes is the size from which a bulk message lets others pass. It exceeds the usual appends and reads. A
// connection does not copy a core.Enter's batch of this size, so its sender must not modify it afterward.
const LargeBytes = 2 << 20

// SharedBatchBytes is the size from which a connection refers to the batch of a core.Enter instead of copying it. The
// sender must not modify such a batch afterward.
const SharedBatchBytes = 16 << 10

// Route calls send with the connection on which m must travel: 0 is the control connection, and 1 to bulk are the
// bulk connections. lane is usually LaneOf(m).
//
// The core relies on the order of the bulk messages about one stream, so they all use the same connection. A message
// about several streams is split, with one call of send for each part. The order across streams is not kept, not even
// with the metadata: a message that depends on a version of the metadata names it, as core.Enter does.
func Route(lane core.Lane, m core.Message, bulk int, send func(connection int, m core.Message)) {
	if lane == core.LaneControl || bulk == 1 {
		send(int(lane), m)
		return
	}
	switch m := m.(type) {
	case *core.Holds:
		for i, leads := range divide(m.Leads, bulk, func(l core.Lead) core.StreamID { return l.Stream }) {
			if len(leads) > 0 {
				send(1+i, &core.Holds{Leads: leads})
			}
		}
	case *core.Held:
		for i, streams := range divide(m.Streams, bulk, func(id core.StreamID) core.StreamID { return id }) {
			if len(streams) > 0 {
				send(1+i, &core.Held{Streams: streams})
			}
		}
	case *core.Probe:
		for i := range bulk {
			send(1+i, m)
		}
	default:
		key, _ := OrderKey(m)
		send(1+Bucket(key, bulk), m)
	}
}

// Bucket maps an ID to a number from 0 to n-1. Leaders are placed in rotation, so the streams that a node leads have
// evenly spaced IDs. A remainder could put them all in one bucket; Fibonacci hashing spreads them.
func Bucket[ID ~uint64](id ID, n int) int {
	return int(uint64(id) * 0x9e3779b97f4a7c15 >> 32 * uint64(n) >> 32)
}

// divide groups items by the bucket of their stream.
func divide[T any](items []T, n int, stream func(T) core.StreamID) (groups [BulkMax][]T) {
	for _, item := range items {
		i := Bucket(stream(item), n)
		groups[i] = append(groups[i], item)
	}
	return groups
}

// OrderKey returns a number that is equal for all bulk messages that must stay in order. Messages with different keys
// may pass each other, on different connections or on the same one. If single is false, m is about several streams, and
// must stay in order with all messages on its connection.
func OrderKey(m core.Message) (key uint64, single bool) {
	switch m := m.(type) {
	case *core.Holds, *core.Held:
		return 0, false
	case *core.Replicate:
		return uint64(m.Stream), true
	case *core.Filled:
		return uint64(m.Stream), true
	case *core.Lends:
		return uint64(m.Stream), true
	case *core.Request:
		switch b := m.Body.(type) {
		case *core.CreditAsk:
			return uint64(b.Stream), true
		case *core.DetachAsk:
			return uint64(b.Stream), true
		}
		return uint64(core.StreamOf(m.Body)), true
	case *core.Response:
		if _, ok := m.Body.(*core.ReadDone); ok {
			return m.ID, true // reads complete in any order
		}
	}
	return 0, true // other responses name no stream, so all of them stay in order
}
