//go:build full

package main

import (
	"os"
	"path/filepath"
	"testing"

	"trine/tests/nodes"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

// TestStoredDataOfEarlierReleasesOpens opens what each release left on its disks, stopped in order and
// killed, and looks for all of it with clients of all protocols.
func TestStoredDataOfEarlierReleasesOpens(t *testing.T) {
	if nodes.Host() != "127.0.0.1" {
		t.Fatal("this test needs a network namespace, because the stored clusters use 127.0.0.1; run it as root on Linux")
	}
	program, err := nodes.Program()
	if err != nil {
		t.Fatal(err)
	}
	archives, err := filepath.Glob("testdata/*.tar.zst")
	if err != nil || len(archives) < 4 {
		t.Fatalf("%d archives, %v", len(archives), err)
	}
	for _, name := range archives {
		t.Run(filepath.Base(name), func(t *testing.T) {
			failed, n, err := checkOne(program, name)
			if err != nil {
				t.Fatal(err)
			}
			for _, f := range failed {
				t.Error(f)
			}
			t.Logf("%d of %d features hold", n-len(failed), n)
		})
	}
}
