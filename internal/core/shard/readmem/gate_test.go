package readmem_test

import (
	"testing"

	"trine/internal/core/shard/readmem"
	"trine/internal/core/shard/shardtest"
)

func TestReservationsOfAPoolAreGrantedInOrder(t *testing.T) {
	n, equal := shardtest.NewNode(t, 1), shardtest.Equal
	memory, gate := n.LimitMemory(10)
	open := func() *readmem.Reservation { return new(gate.Open(readmem.Pool{})) }
	holder, canceled, first, second := open(), open(), open(), open()
	equal(t, "beyond the limit", holder.Grow(50), true)
	var granted []string
	canceled.Wait(1, func() { granted = append(granted, "canceled") })
	first.Wait(1, nil)
	second.Wait(1, func() { granted = append(granted, "second") })
	first.Wait(20, func() { granted = append(granted, "first") })
	canceled.Release()
	n.Advance(readmem.PollInterval)
	equal(t, "granted while full", granted, "[]")
	holder.Shrink(5)
	equal(t, "overtaking", open().Grow(1), false)
	equal(t, "another pool", new(gate.Open(readmem.Pool{Peer: 2})).Grow(100), true)
	n.Advance(readmem.PollInterval)
	equal(t, "granted", granted, "[first]")
	first.Release()
	n.Advance(readmem.PollInterval)
	equal(t, "granted", granted, "[first second]")
	equal(t, "bytes", memory.Total(), 106)
}
