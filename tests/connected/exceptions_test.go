//go:build full

package connected

import (
	"testing"

	"trine/tests/matrix"
)

func TestExceptionsAreDocumented(t *testing.T) {
	var cells []string
	for _, row := range rows {
		for _, side := range sides {
			cells = append(cells, row.name+"/"+side)
		}
	}
	exceptions.Check(t, cells, matrix.Describe(columns, column.Name))
}

var exceptions = matrix.Exceptions{}
