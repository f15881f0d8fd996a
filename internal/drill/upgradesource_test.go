package drill

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"trine/internal/core"
)

func TestUpgradeDrillRefusesAnEarlierRelease(t *testing.T) {
	for version, want := range map[string]string{
		"trine " + core.PreviousRelease: "<nil>",
		"trine 1.0.0":                   "<nil>",
		"trine 0.9.0":                   "it is release 0.9, but a rolling upgrade requires",
		"other 2.0":                     "unexpected version",
	} {
		program := filepath.Join(t.TempDir(), "trine")
		if err := os.WriteFile(program, []byte("#!/bin/sh\necho "+version), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := checkUpgradeSource(program); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", version, err, want)
		}
	}
}
