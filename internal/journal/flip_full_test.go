//go:build full

package journal

import (
	"fmt"
	"strings"
	"testing"

	"trine/internal/journal/vfs"
)

// TestAnyFlippedByteIsFound turns over one bit of each byte of a rested directory.
// Whatever a start or a read uses is reported with file and offset; what is exempt
// is counted, and gives nothing else than before.
func TestAnyFlippedByteIsFound(t *testing.T) {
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
