package reader

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
)

func TestOnlyLargeBatchesInASegmentAreMappedOnRequest(t *testing.T) {
	lent, large := &core.Lent{}, format.Part{Kind: format.InSegment, First: 3, Last: 4, End: 2 * tableFrameBytesMin}
	small, packed := large, large
	small.End, packed.Kind = large.End-1, format.InPack
	asked := &core.Load{Map: true, Lent: lent}
	journaltest.Expect(t, "mappable", fmt.Sprint(mappable(asked, &large), mappable(asked, &small), mappable(asked, &packed),
		mappable(&core.Load{Map: true}, &large), mappable(&core.Load{Lent: lent}, &large)), "true false false false false")
}

func TestFrameTableReturnsConsecutiveFramesOfAPart(t *testing.T) {
	frame := func(i core.Index, kind core.EntryKind) verifiedFrame {
		return verifiedFrame{Header: format.Header{Index: i, Base: core.Offset(i - 1), Count: 1, Length: 100 - format.HeaderBytes, Kind: uint8(kind)}, pos: 100 * int64(i)}
	}
	var tables frameTables
	tables.add(1, []verifiedFrame{frame(7, core.EntryQueue), frame(8, core.EntryBatch)})
	tables.add(1, []verifiedFrame{frame(2, core.EntryBatch), frame(3, core.EntryBatch)})
	tables.add(1, []verifiedFrame{frame(3, core.EntryBatch), frame(4, core.EntryQueue), frame(5, core.EntryBatch)})
	tables.add(2, []verifiedFrame{frame(1, core.EntryBatch)})
	journaltest.Expect(t, "tables", fmt.Sprint(tables.frames, tables.order), "7 [1 2]")
	for _, c := range []struct {
		first, last core.Index
		from        core.Offset
		bytes       int
		want        string
	}{
		{1, 9, 0, 1000, "[]"}, {1, 9, 1, 1000, "[2 3 4 5]"}, {1, 9, 1, 0, "[2]"}, {1, 4, 2, 1000, "[3 4]"},
		{3, 9, 1, 1000, "[]"}, {1, 9, 6, 1000, "[]"}, {1, 9, 8, 1000, "[]"},
	} {
		p := journaltest.PartOf(format.InSegment, 1, c.first, c.last)
		var got []core.Index
		for _, f := range tables.find(&p, c.from, c.bytes) {
			got = append(got, f.Index)
		}
		journaltest.Expect(t, fmt.Sprintf("%+v", c), got, c.want)
	}
	tables.remove(1)
	journaltest.Expect(t, "tables after a removal", fmt.Sprint(tables.frames, tables.order, len(tables.bySegment)), "1 [2] 1")

	var r cursor
	r.recordFrame(&format.Header{Kind: uint8(core.EntryBatch)}, make([]byte, format.BatchHeaderBytes-1))
	r.recordFrame(&format.Header{Kind: uint8(core.EntryBatch)}, make([]byte, format.BatchHeaderBytes))
	r.recordFrame(&format.Header{Kind: uint8(core.EntryQueue)}, nil)
	journaltest.Expect(t, "frames with a whole batch header or without a batch", len(r.verified), 2)
}
