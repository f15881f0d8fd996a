package settings

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// TopicDefaults are a broker's settings that topics take where they have none of their own, as a node is started with
// them: by their names in server.properties, such as log.retention.hours.
type TopicDefaults map[string]string

// units are how many milliseconds the settings in greater units count.
var units = map[string]int64{
	"log.retention.minutes": 60 * 1000,
	"log.retention.hours":   hourMs,
	"log.roll.hours":        hourMs,
	"log.roll.jitter.hours": hourMs,
}

// Has says whether a setting is one of these. The minimum of replicas in sync has a flag of its own.
func (TopicDefaults) Has(name string) bool {
	return name != MinInSync && (units[name] != 0 ||
		slices.ContainsFunc(Topics, func(s Setting) bool { return s.Broker == name && name != "" }))
}

// Names returns the names that Has accepts.
func (d TopicDefaults) Names() []string {
	names := slices.Collect(maps.Keys(units))
	for _, s := range Topics {
		if d.Has(s.Broker) {
			names = append(names, s.Broker)
		}
	}
	return names
}

// Set changes one of them.
func (d *TopicDefaults) Set(name, value string) error {
	if _, err := FindBroker(name).parse(name, value); err != nil {
		return err
	}
	if *d == nil {
		*d = TopicDefaults{}
	}
	(*d)[name] = strings.TrimSpace(value)
	return nil
}

// Shown gives them by their names in Kafka. What was given in greater units is there in milliseconds too, unless a
// finer setting says more.
func (d TopicDefaults) Shown() map[string]string {
	all := maps.Clone(map[string]string(d))
	for fine, names := range coarser {
		if _, given := d[fine]; given {
			continue
		}
		for _, name := range names {
			n, err := strconv.ParseInt(d[name], 10, 64)
			if err != nil || units[name] == 0 {
				continue // not given, or without effect
			}
			if n > 0 {
				n *= units[name]
			}
			all[fine] = strconv.FormatInt(n, 10)
			break
		}
	}
	return all
}
