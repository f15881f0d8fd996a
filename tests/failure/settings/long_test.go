//go:build full

package settings

import "testing"

func TestChangedSettingsApplyInAllColumns(t *testing.T) {
	for _, col := range columns {
		t.Run(col.name, func(t *testing.T) { testColumn(t, col) })
	}
}
