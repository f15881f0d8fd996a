//go:build full

package copies

import (
	"testing"

	"trine/tests/support/matrix"
)

func TestAllCopiesKeepState(t *testing.T) { matrix.RunColumns(t, columns, sampleSize) }
