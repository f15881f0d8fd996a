package server

import (
	"io"
	"os"
	"regexp"
	"strconv"
	"testing"
)

func TestCodeAndConstantsAtRestTakeNoMemory(t *testing.T) {
	memory, err := os.Open("/proc/self/mem")
	if err != nil {
		t.Fatal(err)
	}
	defer memory.Close()
	for access, what := range map[string]string{"r-xp": "code", "r--p": "constants"} {
		// The kernel may map megabytes for one touched byte, so only a part that is fully resident is sure to shrink.
		from, size, _ := programPart(t, access)
		if _, err := io.Copy(io.Discard, io.NewSectionReader(memory, from, size)); err != nil {
			t.Fatal(err)
		}
		_, _, before := programPart(t, access)
		leaveCode()
		if _, _, after := programPart(t, access); after >= before {
			t.Errorf("%d KiB of %s were resident, now %d", before, what, after)
		}
	}
}

// programPart finds the mapping of the test's binary that has these permissions.
func programPart(t *testing.T, access string) (from, size, residentKiB int64) {
	t.Helper()
	b, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		t.Fatal(err)
	}
	m := regexp.MustCompile(`(?sm)^(\w+)-(\w+) ` + access + ` [^\n]*\.test\n.*?Rss: +([0-9]+) kB`).FindSubmatch(b)
	if m == nil {
		t.Fatalf("no mapping %s in %s", access, b)
	}
	from, _ = strconv.ParseInt(string(m[1]), 16, 64)
	end, _ := strconv.ParseInt(string(m[2]), 16, 64)
	residentKiB, _ = strconv.ParseInt(string(m[3]), 10, 64)
	return from, end - from, residentKiB
}
