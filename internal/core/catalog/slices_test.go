package catalog

import (
	"reflect"

	"trine/internal/core"
)

// applyInSlices applies a command to one stream at a time, and checks that no published snapshot changes afterward.
func applyInSlices(t fataler, c *Catalog, index core.Index, command []byte) (result []byte) {
	published := map[*core.Stream]*core.Stream{}
	c.Begin(index, command)
	for result == nil {
		result = c.Continue(1)
		var changes Changes
		c.Changes(&changes)
		for _, id := range changes.Streams {
			if s := c.Stream(id); published[s] == nil {
				published[s] = c.streams[id].alone().Stream
			}
		}
	}
	for s, was := range published {
		now := *s
		now.Keep.DirtyRatio, was.Keep.DirtyRatio = 0, 0 // NaN equals nothing
		if !reflect.DeepEqual(&now, was) {
			t.Fatalf("a published snapshot has changed from %+v to %+v", was, s)
		}
	}
	return result
}
