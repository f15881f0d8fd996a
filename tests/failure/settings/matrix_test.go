//go:build full

package settings

import (
	"os"
	"slices"
	"testing"

	"trine/tests/support/matrix"
	"trine/tests/support/nodes"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

// testColumn runs the clusters of a column at the same time.
func testColumn(t *testing.T, col column) {
	runs := col.runs()
	matrix.RunColumns(t, runs, len(runs))
}

func TestChangedSettingsApplyAfterAKill(t *testing.T) {
	i := slices.IndexFunc(columns, func(col column) bool { return col.name == "kill-applying-node" })
	testColumn(t, columns[i])
}
