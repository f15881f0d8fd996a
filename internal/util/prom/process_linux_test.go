package prom

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestResidentExcludesMappedFiles(t *testing.T) {
	const size = 16 << 20
	f, err := os.Create(filepath.Join(t.TempDir(), "file"))
	if err == nil {
		defer f.Close()
		err = f.Truncate(size)
	}
	if err != nil {
		t.Fatal(err)
	}
	before := Resident()
	b, err := syscall.Mmap(int(f.Fd()), 0, size, syscall.PROT_READ, syscall.MAP_SHARED|syscall.MAP_POPULATE)
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Munmap(b)
	if after := Resident(); before == 0 || after > before+size/2 {
		t.Errorf("resident memory is %d bytes before mapping a file, and %d after", before, after)
	}
}
