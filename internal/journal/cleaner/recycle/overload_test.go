package recycle

import (
	"testing"

	"trine/internal/core"
	"trine/internal/journal/wal"
)

func TestOverloadBeginsWhenFilesFillFasterThanTheyAreCopied(t *testing.T) {
	for name, c := range map[string]struct {
		elapsed core.Stamp
		filled  uint64
		due     int
		want    bool
	}{
		"one file per second":          {1000, 1, 1, false},
		"two files per second":         {1000, 2, 1, true},
		"two files during a long pass": {5000, 2, 2, false},
		"backlog":                      {5000, 3, OverloadFiles, true},
	} {
		var o overload
		o.beginPass(1000, 1)
		o.beginPass(1000+c.elapsed, 1+c.filled)
		if got := o.update(&wal.File{Gen: 1}, c.due, 100, 1000+c.elapsed); got != c.want {
			t.Errorf("%s: overloaded is %t, want %t", name, got, c.want)
		}
	}
}

func TestOverloadLastsWhileWritesAreLargeAndLongerEachTime(t *testing.T) {
	var o overload
	gen := uint64(0)
	length := func(largeWrites uint64) uint64 {
		first := gen + 1
		for due := OverloadFiles; ; due = 1 {
			gen++
			f := &wal.File{Gen: gen, End: 1000, Writes: 100}
			if gen < first+largeWrites {
				f.Writes = 10
			}
			if !o.update(f, due, 100, 0) {
				return gen - first
			}
		}
	}
	for _, c := range []struct{ largeWrites, want uint64 }{{0, overloadLengthMin}, {0, 2 * overloadLengthMin}, {500, 500}} {
		if got := length(c.largeWrites); got != c.want {
			t.Errorf("with %d files of large writes, the overload lasts for %d files, want %d", c.largeWrites, got, c.want)
		}
	}
}
