//go:build full

package machine

import (
	"context"
	"errors"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
)

func TestVolumeIsRemountedWhileOtherProcessesStart(t *testing.T) {
	m, err := New(filepath.Join(t.TempDir(), "volume"), "ext4")
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	ctx, cancel := context.WithCancel(t.Context())
	var starting sync.WaitGroup
	defer starting.Wait()
	defer cancel()
	for range 8 {
		starting.Go(func() {
			for ctx.Err() == nil {
				if err := exec.Command("true").Run(); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for i := range 40 {
		if err := errors.Join(m.Detach(), m.Mount()); err != nil {
			t.Fatalf("round %d: %v", i, err)
		}
	}
}
