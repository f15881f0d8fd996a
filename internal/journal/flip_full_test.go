//go:build full && linux

package journal

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"os"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/reader"
	"trine/internal/journal/vfs"
)

// TestAnyFlippedByteIsFound turns over one bit of each byte of a rested directory.
// Whatever a start or a read uses is reported with file and offset; what is exempt
// is counted, and gives nothing else than before.
func TestAnyFlippedByteIsFound(t *testing.T) {
	t.Run("mapped", testFlippedByteOfMappedBatch)
	t.Run("copied", testFlippedByteOfDirectory)
}

func testFlippedByteOfDirectory(t *testing.T) {
	fs := restedDisk(t)
	want, found := look(fs.Clone())
	if len(found) > 0 {
		t.Fatalf("the unharmed directory complains: %v", found)
	}
	probe, _ := open(t, fs.Clone(), tiny())
	total, harmless := 0, 0
	for _, name := range fs.Names() {
		if name == "d/lock" {
			continue
		}
		b, err := vfs.ReadFile(fs, name, 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		exempt, from := []string{}, -1
		n := 0
		for at := 0; at <= len(b); at++ {
			ok := at == len(b)
			if !ok {
				total++
				ok = flip(t, fs, name, int64(at), want)
				if !ok && needed(probe, name, int64(at)) {
					t.Errorf("%s at %d: a byte that is needed, and nothing is found", name, at)
				}
			}
			if ok && from >= 0 {
				exempt = append(exempt, fmt.Sprintf("%d-%d", from, at-1))
				n += at - from
				from = -1
			} else if !ok && from < 0 {
				from = at
			}
		}
		harmless += n
		t.Logf("%s: %d bytes, exempt %d: %s", name, len(b), n, strings.Join(exempt, " "))
	}
	t.Logf("%d bytes, %d exempt", total, harmless)
}

// testFlippedByteOfMappedBatch flips each byte of a frame's headers, and some of its records. A first read must find
// it. After that, a client must get the right header, whose checksum then reveals any change to the records.
func testFlippedByteOfMappedBatch(t *testing.T) {
	f := newMappedFixture(t, vfs.OSFS(), 10, 8<<10)
	file, err := os.OpenFile(f.segment, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	want := f.batches[1].Data
	start := int64(format.FileHeaderBytes + format.HeaderBytes + len(f.batches[0].Data))
	for at := int64(0); at < format.HeaderBytes+int64(len(want)); at += max(1, at/128*97) {
		flip := func() {
			var b [1]byte
			_, err := file.ReadAt(b[:], start+at)
			if b[0] ^= 1 << (at % 8); err == nil {
				_, err = file.WriteAt(b[:], start+at)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		f.loadTwice()
		flip()
		es, l, err := f.load(0, 1<<20)
		if err != nil || l.Mapped == nil {
			t.Fatalf("byte %d: the load is not mapped (error %v)", at, err)
		}
		sent := slices.Concat(l.MappedHeader(es[1].Data), es[1].Data[format.BatchHeaderBytes:])
		intact := crc32.Checksum(sent[format.BatchPrefix:], format.Castagnoli) == crc32.Checksum(want[format.BatchPrefix:], format.Castagnoli)
		if !bytes.Equal(sent[:format.BatchHeaderBytes], want[:format.BatchHeaderBytes]) || intact != (at < format.HeaderBytes+format.BatchHeaderBytes) {
			t.Errorf("byte %d: a client cannot detect the change", at)
		}
		f.clean(reader.VerifiedMs)
		for range 2 {
			if es, _, _ = f.load(0, 1<<20); slices.ContainsFunc(es, func(e core.Entry) bool { return e.Index > 1 }) {
				t.Errorf("byte %d: a first read does not find the change", at)
			}
		}
		flip()
	}
}
