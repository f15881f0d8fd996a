package pack

import (
	"fmt"
	"reflect"
	"testing"

	"trine/internal/core"
	"trine/internal/core/varint"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/journaltest"
)

func TestStreamDescriptorsRoundTrip(t *testing.T) {
	p := format.Part{Kind: format.InSegment, Flags: 3, File: 4, Pos: 5, End: 6, First: 7, Last: 15, Base: 9, Next: 19, MaxTime: 11, FirstTime: 12, LiveOffsets: 13}
	journaltest.ExpectBytes(t, "part", varint.Of(func(e *varint.Encoder) { format.EncodePart(e, &p) }), []byte{1, 3, 3, 4, 10, 12, 14, 16, 18, 20, 22, 24, 26})
	for _, want := range []index.Stream{
		{ID: 1, Stored: true, Removed: true},
		{ID: 2, Stored: true, HasCheckpoint: true, Checkpoint: index.CheckpointInfo{Index: 20}, Parts: []format.Part{p}, Last: 20},
		{ID: 3, Stored: true, Path: journaltest.Synced, State: core.HardState{Epoch: 2, Vote: 3, Commit: 4}, Start: 5, Compacted: 6, Corruption: "text",
			Retention: &core.Keep{MsMax: 7}, Reclaim: &core.Reclaim{Below: 8, Keep: []core.OffsetRange{{From: 1, To: 2}}}, HasCheckpoint: true,
			Checkpoint: index.CheckpointInfo{Index: 9, Epoch: 10, Next: 11, Start: 12, Gen: 13}, CheckpointAt: format.Location{Kind: format.InPack, File: 14, Pos: 15}, Parts: []format.Part{{Kind: format.InLog}, p}, CatchUp: []format.Part{p}, Last: 15},
	} {
		b := varint.Of(func(e *varint.Encoder) { EncodeDescriptor(e, &want, want.CheckpointAt, want.Parts, want.CatchUp) })
		for n := range len(b) + 1 {
			d := varint.Decode(b[:n])
			got := DecodeDescriptor(d)
			if err := d.End(); (err == nil) != (n == len(b)) || err == nil && !reflect.DeepEqual(*got, want) {
				t.Fatalf("%d of %d bytes: got %+v, want %+v: %v", n, len(b), *got, want, err)
			}
		}
	}
	for _, p := range []format.Part{{Kind: 0}, {Kind: format.InKept + 1}, {Kind: format.InLog, Pos: -1}, {Kind: format.InLog, Pos: 2, End: 1}} {
		d := varint.Decode(varint.Of(func(e *varint.Encoder) { format.EncodePart(e, &p) }))
		format.DecodePart(d)
		journaltest.ExpectError(t, fmt.Sprintf("%+v", p), d.End(), "malformed")
	}
}
