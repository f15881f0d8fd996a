package term

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"trine/internal/service/monitor"
)

// ParseSettings parses the NAME=VALUE arguments of --setting. An empty value becomes nil, which restores the default.
func ParseSettings(given []string) (map[string]*string, error) {
	all := map[string]*string{}
	for _, one := range given {
		name, value, ok := strings.Cut(one, "=")
		if !ok || name == "" {
			return nil, fmt.Errorf("invalid --setting %q (expected NAME=VALUE)", one)
		}
		all[name] = &value
		if value == "" {
			all[name] = nil
		}
	}
	return all, nil
}

// SettingRows adds a row for each setting that is overridden or whose name is in always, or for every setting if all
// is set. The rows have the form that --setting accepts.
func (t *Table) SettingRows(settings []monitor.Setting, all bool, always ...string) {
	for _, s := range settings {
		switch text := s.Name + "=" + s.Value; {
		case s.Overridden && s.NoEffect:
			t.Row("Setting", text+" (no effect)")
		case s.Overridden:
			t.Row("Setting", text)
		case all || slices.Contains(always, s.Name):
			t.Row("Setting", text+" (default)")
		}
	}
}

// IfSet returns value if the user specified the flag, and otherwise nil.
func IfSet[T any](cmd *cobra.Command, flag string, value T) *T {
	if cmd.Flags().Changed(flag) {
		return &value
	}
	return nil
}
