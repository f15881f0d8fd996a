package node

import (
	"testing"

	"trine/internal/journal/vfs"
)

// filling is a disk that has less room with every question.
type filling struct {
	vfs.FS
	free  int64
	asked int
}

func (f *filling) FreeBytes(string) (int64, error) {
	f.asked++
	f.free -= 1 << 30
	return f.free, nil
}

func TestADiskWithLittleRoomIsAskedEachTime(t *testing.T) {
	f := &filling{free: freeMuch + 1<<30}
	r := &roomy{FS: f}
	for range 3 {
		if n, err := r.FreeBytes("d"); n != freeMuch || err != nil {
			t.Errorf("much room: %d, %v", n, err)
		}
	}
	if f.asked == 3 {
		t.Error("with much room the disk is asked each time")
	}
	r = &roomy{FS: f}
	before := f.asked
	for want := f.free - 1<<30; want > 0; want -= 1 << 30 {
		if n, err := r.FreeBytes("d"); n != want || err != nil {
			t.Errorf("%d, %v: %d are free", n, err, want)
		}
	}
	if f.asked-before < 3 {
		t.Errorf("with little room it was asked %d times", f.asked-before)
	}
}
