package settings

import (
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"trine/tests/support/nodes"
)

func TestEveryChangeableSettingHasARow(t *testing.T) {
	for _, table := range tables() {
		var tested, exempt []string
		for _, r := range table.rows {
			tested = append(tested, r.setting)
			if reflect.DeepEqual(r.settings(true), r.settings(false)) {
				t.Errorf("%s: the row for %s changes nothing", table.name, r.setting)
			}
			if !slices.Contains(table.accepted, r.setting) {
				t.Errorf("%s: %s has a row, but the broker does not accept it", table.name, r.setting)
			}
		}
		for _, e := range table.exempt {
			exempt = append(exempt, strings.Fields(e.settings)...)
		}
		for _, setting := range table.accepted {
			hasRow, isExempt := slices.Contains(tested, setting), slices.Contains(exempt, setting)
			if !hasRow && !isExempt {
				t.Errorf("%s: %s has no row; add one, or an exemption if it has no effect by design", table.name, setting)
			}
			if hasRow && isExempt {
				t.Errorf("%s: %s has both a row and an exemption", table.name, setting)
			}
		}
	}
}

func TestSettingsWithoutARowAreDocumented(t *testing.T) {
	for _, table := range tables() {
		for _, e := range table.exempt {
			page := nodes.Must(os.ReadFile("../../../docs/" + e.page))(t)
			_, section, _ := strings.Cut(string(page), "# Settings without effect\n")
			section, _, _ = strings.Cut(section, "\n#")
			if e.reason == "" {
				t.Errorf("%s: the exemption of %s has no reason", table.name, e.settings)
			}
			for setting := range strings.FieldsSeq(e.settings) {
				named := strings.Contains(section, "`"+setting+"`")
				if !named && (e.line == "" || !strings.Contains(section, e.line)) {
					t.Errorf("%s: docs/%s does not say that %s has no effect", table.name, e.page, setting)
				}
			}
		}
	}
}
