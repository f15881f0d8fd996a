package settings

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// groupSetting is one setting that a group may have of its own. Between least and most, where there is one, brokers let
// it be, unless they were started with other limits.
type groupSetting struct {
	name, def   string
	rule        rule
	least, most float64
}

// groups are the settings of groups, ordered by name. Those who heed them are members of groups by
// KIP-848, share groups and Streams' groups.
var groups = []groupSetting{
	{"consumer.heartbeat.interval.ms", "5000", someInt, 5000, 15000},
	{"consumer.session.timeout.ms", "45000", someInt, 45000, 60000},
	{resetSetting, "latest", rule{kind: String}, 0, 0},
	{deliveryLimit, "5", rule{kind: Int, low: 2, high: maxInt}, 2, 10},
	{"share.heartbeat.interval.ms", "5000", someInt, 5000, 15000},
	{"share.isolation.level", "read_uncommitted",
		rule{kind: String, oneOf: []string{"read_committed", "read_uncommitted"}}, 0, 0},
	{recordLocks, "2000", rule{kind: Int, low: 100, high: maxInt}, 100, 4000},
	{"share.record.lock.duration.ms", "30000", rule{kind: Int, low: 1000, high: maxInt}, 15000, 60000},
	{renewEnable, "true", anyBool, 0, 0},
	{"share.session.timeout.ms", "45000", someInt, 45000, 60000},
	{"streams.heartbeat.interval.ms", "5000", someInt, 5000, 15000},
	{"streams.num.standby.replicas", "0", anyInt, 0, 2},
	{"streams.session.timeout.ms", "45000", someInt, 45000, 60000},
}

const resetSetting = "share.auto.offset.reset"

// The settings of KIP-1240.
const (
	deliveryLimit = "share.delivery.count.limit"
	recordLocks   = "share.partition.max.record.locks"
	renewEnable   = "share.renew.acknowledge.enable"
)

func resets(value string) bool {
	_, ok := parseReset(value)
	return ok && value != ""
}

// bounds returns from where to where a setting may be.
func (s *groupSetting) bounds(started map[string]string) (from, to float64) {
	from, to = s.least, s.most
	least, most := s.limits()
	if v, err := strconv.ParseFloat(started[least], 64); err == nil {
		from = v
	}
	if v, err := strconv.ParseFloat(started[most], 64); err == nil {
		to = v
	}
	return from, to
}

// limits are the names of a broker's settings for that.
func (s *groupSetting) limits() (least, most string) {
	kind, rest, _ := strings.Cut(s.name, ".")
	return "group." + kind + ".min." + rest, "group." + kind + ".max." + strings.TrimPrefix(rest, "num.")
}

// value returns what a group is told, or what its broker tells all.
func (s *groupSetting) value(told, started map[string]string) string {
	if v, ok := told[s.name]; ok {
		return v
	}
	return cmp.Or(started["group."+s.name], s.def)
}

func findGroup(name string) *groupSetting {
	i := slices.IndexFunc(groups, func(s groupSetting) bool { return s.name == name })
	if i < 0 {
		return nil
	}
	return &groups[i]
}

// CheckGroup refuses what a group may not be told, where the broker was started as started says.
func CheckGroup(told, started map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(told)) {
		s := findGroup(name)
		if s == nil {
			return refuse("Unknown group config name: %s", name)
		}
		n, err := s.rule.parse(name, told[name])
		from, to := s.bounds(started)
		least, most := s.limits()
		switch {
		case err != nil:
			return err
		case name == resetSetting && !resets(told[name]):
			return refuse("Invalid value %[1]s for configuration %[2]s: Invalid value `%[1]s` for configuration %[2]s. "+
				"The value must be either 'earliest', 'latest' or of the format 'by_duration:<PnDTnHnMn.nS>'.", told[name], name)
		case s.most != 0 && n < from:
			return refuse("%s must be greater than or equal to %s", name, least)
		case s.most != 0 && n > to:
			return refuse("%s must be less than or equal to %s", name, most)
		}
	}
	for _, kind := range []string{"consumer", "share", "streams"} {
		session, beat := findGroup(kind+".session.timeout.ms"), findGroup(kind+".heartbeat.interval.ms")
		if told[session.name] == "" && told[beat.name] == "" {
			continue
		}
		silent, _ := strconv.Atoi(strings.TrimSpace(session.value(told, started))) // they were read above
		every, _ := strconv.Atoi(strings.TrimSpace(beat.value(told, started)))
		if silent <= every {
			return refuse("%s must be greater than %s", session.name, beat.name)
		}
	}
	return nil
}

// ShowGroup gives the settings of a group. What it was not told is as its broker was started, or Kafka's default.
func ShowGroup(told, started map[string]string, a Asked) []Config {
	var out []Config
	for i := range groups {
		s := &groups[i]
		if !a.has(s.name) {
			continue
		}
		value := Value{s.name, cmp.Or(started["group."+s.name], s.def), OfDefault}
		if v, ok := told[s.name]; ok {
			value.Value, value.Source = v, OfGroup
		}
		out = append(out, a.show(s.name, value.Value, value.Source, s.rule.kind))
		if a.Synonyms {
			out[len(out)-1].ConfigSynonyms = showSynonyms([]Value{value})
		}
	}
	return out
}

// Share contains the settings of one share group. A number is 0 if the broker's setting applies.
type Share struct {
	LockMs     int  // how long a member has a record
	Deliveries int  // attempts for each record
	InFlight   int  // records of each partition
	NoRenewal  bool // members must not renew their locks
	Committed  bool // it reads records of committed transactions only
	Reset
}

// ShareGroup parses settings that CheckGroup has accepted.
func ShareGroup(values map[string]string) (s Share) {
	for name, value := range values {
		value = strings.TrimSpace(value)
		switch name {
		case "share.record.lock.duration.ms":
			s.LockMs, _ = strconv.Atoi(value)
		case deliveryLimit:
			s.Deliveries, _ = strconv.Atoi(value)
		case recordLocks:
			s.InFlight, _ = strconv.Atoi(value)
		case renewEnable:
			s.NoRenewal = !isTrue(value)
		case "share.isolation.level":
			s.Committed = value == "read_committed"
		}
	}
	s.Reset, _ = parseReset(values[resetSetting])
	return s
}
