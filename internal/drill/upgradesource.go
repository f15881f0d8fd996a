package drill

import (
	"fmt"
	"os/exec"
	"slices"

	"trine/internal/core"
)

// checkUpgradeSource returns an error unless a program's nodes can share a cluster with those of this release.
func checkUpgradeSource(program string) error {
	out, err := exec.Command(program, "version").Output()
	if err != nil {
		return err
	}
	got, oldest := make([]int, 2), make([]int, 2)
	if _, err := fmt.Sscanf(string(out), "trine %d.%d", &got[0], &got[1]); err != nil {
		return fmt.Errorf("unexpected version %.40q", out)
	}
	_, _ = fmt.Sscanf(core.PreviousRelease, "%d.%d", &oldest[0], &oldest[1]) // a valid constant
	if slices.Compare(got, oldest) < 0 {
		return fmt.Errorf("it is release %d.%d, but a rolling upgrade requires %s or later", got[0], got[1], core.PreviousRelease)
	}
	return nil
}
