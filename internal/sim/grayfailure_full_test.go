//go:build full

package sim

import (
	"testing"

	"trine/tests/support/testtier"
)

func TestClientsOfFiveNodesContinueUnderGrayFailures(t *testing.T) {
	testtier.Slow(t)
	t.Parallel()
	checkGrayFailures(t, 5)
}
