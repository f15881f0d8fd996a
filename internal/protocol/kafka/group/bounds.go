package group

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"trine/internal/protocol/kafka/group/assign"
	"trine/internal/protocol/kafka/group/consumer"
)

// bound is a setting of all groups that single groups may have of their own, within limits. These are settings, too:
// group.consumer.min.session.timeout.ms for group.consumer.session.timeout.ms.
type bound struct {
	kind, name  string
	least, most int64 // as Kafka has them where neither they nor the setting are changed
	of          [2][2]int64
}

var bounds = []bound{
	{"group.consumer.", "heartbeat.interval.ms", 5000, 15000, anyBound},
	{"group.consumer.", "session.timeout.ms", 45000, 60000, anyBound},
	{"group.share.", "heartbeat.interval.ms", 5000, 15000, anyBound},
	{"group.share.", "session.timeout.ms", 45000, 60000, anyBound},
	{"group.share.", "record.lock.duration.ms", 15000, 60000, [2][2]int64{{1000, 30000}, {30000, 3600000}}},
	{"group.share.", "delivery.count.limit", 2, 10, [2][2]int64{{2, 5}, {5, 25}}},
	{"group.share.", "partition.max.record.locks", 100, 4000, [2][2]int64{{100, 2000}, {2000, 10000}}},
}

var anyBound = [2][2]int64{{1, 1<<31 - 1}, {1, 1<<31 - 1}}

func (b *bound) names() (of, least, most string) {
	return b.kind + b.name, b.kind + "min." + b.name, b.kind + "max." + b.name
}

// setBound changes a limit; false: name is none.
func (c *Config) setBound(name, value string) (is bool, err error) {
	for i := range bounds {
		_, least, most := bounds[i].names()
		at := slices.Index([]string{least, most}, name)
		if at < 0 {
			continue
		}
		from, to := bounds[i].of[at][0], bounds[i].of[at][1]
		v, err := strconv.ParseInt(value, 10, 64)
		if err != nil || v < from || v > to {
			return true, wrongNumber(name, value, from, to)
		}
		if c.Bounds == nil {
			c.Bounds = map[string]int64{}
		}
		c.Bounds[name] = v
		return true, nil
	}
	return false, nil
}

func wrongNumber(name, value string, from, to int64) error {
	return fmt.Errorf("setting %q: invalid value %q (use an integer from %d to %d)", name, value, from, to)
}

// limits returns a setting's value and its limits. Those that nobody set leave room for the value.
func (c *Config) limits(b *bound) (value, from, to int64) {
	of, least, most := b.names()
	value = settings[of].get(c)
	from, to = min(b.least, value), max(b.most, value)
	if v, is := c.Bounds[least]; is {
		from = v
	}
	if v, is := c.Bounds[most]; is {
		to = v
	}
	return value, from, to
}

// Check refuses settings that contradict each other.
func (c Config) Check() error {
	c.setDefaults()
	for i := range bounds {
		of, least, most := bounds[i].names()
		switch value, from, to := c.limits(&bounds[i]); {
		case to < from:
			return fmt.Errorf("%s must be greater than or equal to %s", most, least)
		case value < from:
			return fmt.Errorf("%s must be greater than or equal to %s", of, least)
		case value > to:
			return fmt.Errorf("%s must be less than or equal to %s", of, most)
		}
	}
	return nil
}

const (
	consumerAssignors = "group.consumer.assignors"
	shareAssignors    = "group.share.assignors"
)

// classes are the names under which Kafka's own assignors can be asked for, too.
var classes = map[string]string{
	"org.apache.kafka.coordinator.group.assignor.UniformAssignor": assign.NameUniform,
	"org.apache.kafka.coordinator.group.assignor.RangeAssignor":   assign.NameRange,
	"org.apache.kafka.coordinator.group.assignor.SimpleAssignor":  assign.NameSimple,
}

// readAssignors reads a list of assignors, each of which must be one of those that there are.
func readAssignors(name, value string, there []string) (out []string, err error) {
	for one := range strings.SplitSeq(value, ",") {
		one = strings.TrimSpace(one)
		if class := classes[one]; class != "" {
			one = class
		}
		if !slices.Contains(there, one) || slices.Contains(out, one) {
			return nil, fmt.Errorf("setting %q: invalid value %q (use a comma-separated list of %q without duplicates)", name, value, there)
		}
		out = append(out, one)
	}
	return out, nil
}

// setAssignors changes which assignors there are; false: name is another setting.
func (c *Config) setAssignors(name, value string) (is bool, err error) {
	switch name {
	case consumerAssignors:
		c.Assignors, err = readAssignors(name, value, consumer.Assignors)
	case shareAssignors: // there is one
		_, err = readAssignors(name, value, []string{assign.NameSimple})
	default:
		return false, nil
	}
	return true, err
}

// AssignorNames returns the assignors that members of consumer groups may ask for. The first is the default.
func (c *Config) AssignorNames() []string {
	if len(c.Assignors) == 0 {
		return consumer.Assignors
	}
	return c.Assignors
}
