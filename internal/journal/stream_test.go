package journal

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/journaltest"
)

func TestLateNotesOfTheCleanerDoNotReviveARemovedStream(t *testing.T) {
	f := newFixture(t)
	f.append(1, journaltest.Unsynced, 200)
	f.write(core.Write{Stream: 1, Remove: true})
	f.ok(f.j.pipeline.Trim(1, 1))
	f.verify()
	_, _, err := f.j.FindStamp(1, 0)
	expectError(t, "FindStamp", err, "not found")
}

func TestSizesFollowTheParts(t *testing.T) {
	f := newFixture(t, func(o *Options) { o.ReserveBytes, o.SegmentBytes = 1000, 800 })
	f.append(2, journaltest.Unsynced, 200, 200, 200, 200, 400, 400, 300)
	f.append(4, journaltest.Synced, 200)
	f.write(core.Write{Stream: 2, Fill: true, Entries: journaltest.EntriesAt(1)}, core.Write{Stream: 1, Fill: true, Entries: journaltest.EntriesAt(1, 2)},
		core.Write{Stream: 3, State: &core.HardState{}})
	first, second := core.StreamUsage{Stream: 1, Fetched: 400}, core.StreamUsage{Stream: 2, Bytes: 1900, Fetched: 200}
	for id, want := range map[core.StreamID][]core.StreamUsage{0: {first, second, {Stream: 4, Bytes: 200}}, 2: {second}, 3: nil, 9: nil} {
		expect(t, fmt.Sprint("usage of ", id), f.j.Usage(id), core.DiskUsage{Reserved: 1500, Streams: want})
	}
	expect(t, "bytes", fmt.Sprint(f.j.Bytes(2), f.j.Bytes(9), f.j.Damage(9)), "1900 0")
	for from, want := range []string{"1900 1900", "1700 1100", "1500 1100", "1300 1100", "1100 1100", "700 300", "300 300", "0 0", "0 0"} {
		expect(t, fmt.Sprint("bytes from ", from), fmt.Sprint(f.j.BytesFrom(2, core.Offset(from))), want)
	}
	expect(t, "bytes of an unknown stream", fmt.Sprint(f.j.BytesFrom(9, 0)), "0 0")
}

func TestUndecodableBatchCountsAsDamageUntilItIsDeleted(t *testing.T) {
	f := newFixture(t)
	f.append(1, journaltest.Synced, 200, 200, 200, 200)
	cause := fmt.Errorf("cause")
	expect(t, "unknown stream", f.j.MarkUndecodable(9, 0, cause), false)
	for _, c := range []struct {
		at    core.Offset
		known bool
	}{{0, false}, {0, true}, {2, false}, {1, false}, {2, true}} {
		expect(t, fmt.Sprint("offset ", c.at), f.j.MarkUndecodable(1, c.at, cause), c.known)
	}
	f.write(core.Write{Stream: 1, Road: journaltest.Synced, Trim: 2})
	expect(t, "damage", fmt.Sprint(f.j.Stats().Damaged, " ", f.j.Damage(1)), "1 the record batch at offset 2 cannot be decoded: cause")
	f.write(core.Write{Stream: 1, Road: journaltest.Synced, Trim: 3})
	expect(t, "damage after the trim", fmt.Sprint(f.j.Stats().Damaged, f.j.Damage(1)), "0")
}
