package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestADataDirectoryStaysWhatItIs: one with a node's messages starts no witness, and the other way round.
func TestADataDirectoryStaysWhatItIs(t *testing.T) {
	dir := t.TempDir()
	start := func(witness bool) error {
		n, err := Start(t.Context(), Config{Node: 1, Dir: dir, Listen: "127.0.0.1:0", Witness: witness})
		if err == nil {
			err = n.Close()
		}
		return err
	}
	if err := start(false); err != nil {
		t.Fatal(err)
	}
	if err := start(true); err == nil || !strings.Contains(err.Error(), "start without --roles witness") {
		t.Errorf("a witness on a node's data: %v", err)
	}
	if err := os.WriteFile(filepath.Join(dir, witnessName), []byte(witnessText), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := start(false); err == nil || !strings.Contains(err.Error(), "start with --roles witness") {
		t.Errorf("a node on a witness's data: %v", err)
	}
}
