package vfs

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"path/filepath"
	"testing"
)

func TestDirectReadNeedsNoAlignment(t *testing.T) {
	const size = 3*directAlignment + 100
	dir, content := t.TempDir(), make([]byte, size)
	name := filepath.Join(dir, "file")
	rand.NewChaCha8([32]byte{}).Read(content)
	if err := WriteFile(OSFS(), dir, name, content); err != nil {
		t.Fatal(err)
	}
	f, err := OSFS().Open(name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	positions := []int64{0, 1, directAlignment - 1, directAlignment, size, size + 1, 4 * directAlignment, 2 * size}
	for i, from := range positions {
		for _, to := range positions[i+1:] {
			got := make([]byte, to-from)
			err := f.ReadDirect(got, from)
			if to > size && !errors.Is(err, io.ErrUnexpectedEOF) || to <= size && (err != nil || !bytes.Equal(got, content[from:to])) {
				t.Errorf("wrong result for bytes %d to %d of %d; error: %v", from, to, size, err)
			}
		}
	}
}
