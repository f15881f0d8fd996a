//go:build full

package connected

import (
	"testing"

	"trine/tests/support/matrix"
)

func TestAllDisturbancesKeepClientsWorking(t *testing.T) { matrix.RunColumns(t, columns, 1) }
