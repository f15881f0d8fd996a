package term

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/service/monitor"
)

// ParseSettings parses the NAME=VALUE arguments of --setting. An empty value becomes nil, which restores the default. A
// duration or size can have a unit, as in retention.ms=7d, and is converted to the setting's own.
func ParseSettings(given []string) (map[string]*string, error) {
	all := map[string]*string{}
	for _, one := range given {
		name, value, ok := strings.Cut(one, "=")
		if !ok || name == "" {
			return nil, fmt.Errorf("invalid --setting %q (expected NAME=VALUE)", one)
		}
		if _, repeated := all[name]; repeated {
			return nil, fmt.Errorf("the setting %s is specified more than once", name)
		}
		value, err := withoutUnit(name, value)
		if err != nil {
			return nil, fmt.Errorf("invalid --setting %q: %w", one, err)
		}
		all[name] = &value
		if value == "" {
			all[name] = nil
		}
	}
	return all, nil
}

// timeUnits has the units of RocketMQ's durations. The names of other durations end in ".ms".
var timeUnits = map[string]time.Duration{"reserve.time": time.Hour, "fileReservedTime": time.Hour, "lite.topic.expiration": time.Minute,
	"timerMaxDelaySec": time.Second, "transactionTimeOut": time.Millisecond, "transactionCheckInterval": time.Millisecond}

// withoutUnit converts a duration or size that has a unit. It leaves all other values for the node to validate.
func withoutUnit(name, value string) (string, error) {
	if _, err := strconv.ParseFloat(value, 64); err == nil {
		return value, nil
	}
	unit := timeUnits[name]
	if strings.HasSuffix(name, ".ms") {
		unit = time.Millisecond
	}
	if d, err := ParseDuration(value); err == nil && unit != 0 {
		if d < 0 || d%unit != 0 {
			return "", fmt.Errorf("the value must be a positive multiple of %v", unit)
		}
		return fmt.Sprint(int64(d / unit)), nil
	}
	if size, err := ParseSize(value); err == nil && (strings.HasSuffix(name, ".bytes") || name == "maxMessageSize") {
		return fmt.Sprint(size), nil
	}
	return value, nil
}

// OfferSettings lets a shell complete the names in --setting.
func OfferSettings(cmd *cobra.Command, names ...string) {
	var prefixes []string
	for _, name := range names {
		prefixes = append(prefixes, name+"=")
	}
	_ = cmd.RegisterFlagCompletionFunc("setting", // fails only if the flag does not exist
		cobra.FixedCompletions(prefixes, cobra.ShellCompDirectiveNoFileComp|cobra.ShellCompDirectiveNoSpace))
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
