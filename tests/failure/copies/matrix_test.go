//go:build full

package copies

import (
	"os"
	"slices"
	"testing"

	"trine/tests/support/matrix"
	"trine/tests/support/nodes"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

// sampleSize is the number of columns in a sample. It is also the number of columns that run at the same time.
const sampleSize = 3

// TestSampleOfCopiesKeepsState runs all rows in the columns that a seed selects. COPIES_SEED selects others.
func TestSampleOfCopiesKeepsState(t *testing.T) {
	matrix.RunColumns(t, matrix.Sample(t, columns, sampleSize, "COPIES_SEED", 2249), sampleSize)
}

// TestFailoverAndSwitchKeepState runs the two columns that the release tier runs with the race detector.
func TestFailoverAndSwitchKeepState(t *testing.T) {
	selected := slices.DeleteFunc(slices.Clone(columns), func(c column) bool { return c.name != "failover" && c.name != "switch" })
	matrix.RunColumns(t, selected, sampleSize)
}

var check = nodes.Check
