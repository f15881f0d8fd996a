package route

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
)

// Settings are those of a NameServer that brokers and their clients notice.
type Settings struct {
	ActingMaster bool // a slave's address is given for a master that is away, for reading
	DeleteTopics bool // topics go that their broker does not register again
}

// settings are the names by which they are set: RocketMQ's own.
var settings = map[string]func(s *Settings) *bool{
	"supportActingMaster":               func(s *Settings) *bool { return &s.ActingMaster },
	"deleteTopicWithBrokerRegistration": func(s *Settings) *bool { return &s.DeleteTopics },
}

// SettingNames returns the names of a NameServer's settings, sorted.
func SettingNames() []string { return slices.Sorted(maps.Keys(settings)) }

// Set changes a setting by its name.
func (s *Settings) Set(name, value string) error {
	of := settings[name]
	if of == nil {
		return fmt.Errorf("unknown setting %q; NameServer settings are %q", name, SettingNames())
	}
	v, err := strconv.ParseBool(value)
	if err != nil {
		return fmt.Errorf("setting %q: invalid value %q (use true or false)", name, value)
	}
	*of(s) = v
	return nil
}

// Lines gives all settings as a file of properties.
func (s Settings) Lines() (lines []string) {
	for _, name := range SettingNames() {
		lines = append(lines, name+"="+strconv.FormatBool(*settings[name](&s)))
	}
	return lines
}
