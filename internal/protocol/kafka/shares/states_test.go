package shares

import (
	"testing"

	"trine/internal/core"
)

// A restore creates partitions in the order of their names, so partition 2 can be newer than partition 11.
func TestPartitionThatAShareGroupReadsDoesNotCountAsAdded(t *testing.T) {
	streams := map[int32]*core.Stream{2: {Created: 8}, 11: {Created: 7}}
	if addedPartition(2, []int32{2, 11}, func(p int32) *core.Stream { return streams[p] }) {
		t.Error("the group would be reset to the beginning of partition 2")
	}
}
