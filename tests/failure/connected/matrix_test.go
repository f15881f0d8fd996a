//go:build full

package connected

import (
	"os"
	"testing"

	"trine/tests/support/matrix"
	"trine/tests/support/nodes"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

// TestSampleOfDisturbancesKeepsClientsWorking runs all rows in the columns that a seed selects. CONNECTED_SEED selects
// others. The columns run one at a time, because a busy machine would disturb more nodes than they do.
func TestSampleOfDisturbancesKeepsClientsWorking(t *testing.T) {
	matrix.RunColumns(t, matrix.Sample(t, columns, 3, "CONNECTED_SEED", 951), 1)
}

var check = nodes.Check
