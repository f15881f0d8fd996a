package journal

import (
	"fmt"
	"testing"

	"trine/internal/journal/format"
	"trine/internal/journal/journaltest"
	"trine/internal/journal/wal"
)

func TestFilesHaveTheSpecifiedFormat(t *testing.T) {
	f := newFixture(t, func(o *Options) { o.DrawRun = func() uint64 { return 5 } })
	f.append(3, journaltest.Unsynced, 200)
	f.append(4, journaltest.Synced, 200)
	f.recycleLog()
	f.ok(f.j.Bind(11, 12))
	f.ok(f.j.MarkRegistered())
	_, err := f.j.BeginRun()
	f.ok(err)
	f.stop(closed)

	twice := func(record []byte, second int) []byte {
		return journaltest.Fields(record, make([]byte, second-len(record)), record)
	}
	journaltest.ExpectBytes(t, "disk", f.read("d/disk"), twice(journaltest.Sealed(64, "TRDK", int32(1), 7, 11, int32(12)), 512))
	journaltest.ExpectBytes(t, "run", f.read("d/run"), twice(journaltest.Fields(journaltest.Sealed(64, "TRRN", int32(1), "\x01\x06boot-1"),
		journaltest.Sealed(64, "TRRR", int32(0), 1<<40|5, 2<<40|5)), 512))
	logHead := journaltest.Sealed(56, "TRWF\x02\x00\x00\x00", 7, 2, 3, 1, 2)
	journaltest.ExpectBytes(t, "log", f.read("d/wal/00000001.wal")[:2048+56], twice(logHead, 2048))
	expect(t, "log header", fmt.Sprint(wal.ParseFileHeader(logHead)), "{7 2 3 1 2} 2 true")
	for _, invalid := range [][]byte{logHead[:55:55], journaltest.Sealed(56, "TRWX")} {
		expect(t, "invalid log header", fmt.Sprint(wal.ParseFileHeader(invalid)), "{0 0 0 0 0} 0 false")
	}
	journaltest.ExpectBytes(t, "segment", f.read("d/seg/0000000000000001.seg")[:64], journaltest.Sealed(64, "TRSG\x01\x00\x00\x00", 7, 1, 3))

	pack, spare := f.read("d/pack/0000000000000002.pack"), f.read("d/pack/0000000000000002.dir")
	directory := spare[64:]
	footer := journaltest.Sealed(64, "TRPE\x01\x00\x00\x00", 64+200, len(directory), 1, 3, [12]byte{}, journaltest.Checksum(directory))
	frame := format.AppendEntry(nil, 4, &f.model(4).entries[0], 0)
	journaltest.ExpectBytes(t, "pack", pack, journaltest.Fields(journaltest.Sealed(64, "TRPK\x01\x00\x00\x00", 7, 2), frame, directory, directory, footer, footer))
	journaltest.ExpectBytes(t, "copy of the footer", spare[:64], footer)
	expect(t, "log files", fmt.Sprint(wal.IsLogFile("d/wal/00000001.wal"), wal.IsLogFile("d/wal")), "true false")
}
