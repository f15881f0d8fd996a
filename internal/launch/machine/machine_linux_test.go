//go:build full

package machine

import (
	"os"
	"path/filepath"
	"testing"

	"trine/internal/launch"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// shell runs a script in the machine's volume, and returns its output.
func shell(t *testing.T, m *Machine, script string) string {
	t.Helper()
	p := &launch.Process{Name: "sh", Program: "sh", Args: []string{"-ec", `cd "$0"; ` + script, m.dir}, Log: m.dir + ".log"}
	m.Attach(p)
	must(t, p.Start())
	if err := p.Wait(t.Context()); err != nil {
		t.Fatalf("%s: %v: %s", script, err, p.Output())
	}
	return p.Output()
}

func TestDetachedVolumeKeepsOnlyFlushedWrites(t *testing.T) {
	for fileSystem := range fileSystems {
		t.Run(fileSystem, func(t *testing.T) {
			m, err := New(filepath.Join(t.TempDir(), "data"), fileSystem)
			must(t, err)
			defer m.Close()
			bootID := shell(t, m, "printf flushed >file; sync file .; printf cached >>file; cat "+bootIDPath)
			if visible, _ := os.ReadDir(m.dir); len(visible) > 0 {
				t.Errorf("the volume is visible outside the machine: %v", visible)
			}
			must(t, m.Detach())
			must(t, m.Mount())
			if got := shell(t, m, "cat file"); got != "flushed" {
				t.Errorf("the file contains %q, want only the flushed part", got)
			}
			if got := shell(t, m, "cat "+bootIDPath); got != bootID {
				t.Errorf("the boot ID changed from %q to %q without a reboot", bootID, got)
			}
			must(t, m.Reboot())
			if got := shell(t, m, "cat "+bootIDPath); got == bootID {
				t.Errorf("the boot ID is still %q after a reboot", got)
			}
		})
	}
}
