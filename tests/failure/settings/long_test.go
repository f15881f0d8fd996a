//go:build full && long

package settings

import "testing"

func TestChangedSettingsApplyInAllColumns(t *testing.T) {
	for _, col := range columns {
		t.Run(col.name, func(t *testing.T) { testColumn(t, col) })
	}
}
