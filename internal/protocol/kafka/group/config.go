package group

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/kafka/group/assign"
	"trine/internal/protocol/kafka/group/consumer"
)

// Config is the rules of a Coordinator. Zero fields take Kafka's defaults.
type Config struct {
	SessionMsMin int32 // 6 s
	SessionMsMax int32 // 30 min
	SizeMax      int   // members of one group: no limit
	InitialDelay core.Time
	MetadataMax  int   // 4096 characters beside an offset
	RetentionMs  int64 // 7 days: of unused offsets; unless it is set, they are also kept while they are in range

	RetentionCheckMs int32 // 10 min: the time between two checks for expired offsets

	Migration Migration                            // which live groups may change their protocol
	Consumers consumer.Settings                    // of groups whose partitions the server assigns: 45 s, 5 s, no limit
	Assignors []string                             // of these groups: uniform, range
	Bounds    map[string]int64                     // of what single groups may be told, by their names in Kafka
	Shares    ShareConfig                          // of share groups
	Topics    consumer.Topics                      // that they read
	Told      func(group string) map[string]string // the settings that a group has of its own; nil: none has

	// History returns the core.Truncation.Revision of a partition's current history. It is optional.
	History func(topic string, partition int32) core.Revision
	// HistoryAt returns that of the history to which a leader epoch belongs. It is optional.
	HistoryAt func(topic string, partition int32, epoch core.Epoch) core.Revision
}

// Migration is which live groups change their protocol with their members.
type Migration int

// The policies.
const (
	BothWays     Migration = iota
	ToConsumer             // from the classic protocol to the consumer protocol
	ToClassic              // back
	NoneMigrates           // groups without members are replaced all the same
)

const migrationPolicy = "group.consumer.migration.policy"

// policies are their names in Kafka.
var policies = []string{"bidirectional", "upgrade", "downgrade", "disabled"}

// ShareConfig is the rules of share groups.
type ShareConfig struct {
	consumer.Settings     // 45 s, 5 s, 200 members
	LockMs            int // 30 s: for which a member has a record
	Deliveries        int // 5: of one record
	InFlight          int // 2000: records of one partition
	Sessions          int // 2000: members that fetch from one node
}

// WithDefaults returns the rules with Kafka's defaults for those that are 0.
func (c ShareConfig) WithDefaults() ShareConfig {
	c.SessionMs, c.HeartbeatMs, c.SizeMax = cmp.Or(c.SessionMs, 45000), cmp.Or(c.HeartbeatMs, 5000), cmp.Or(c.SizeMax, 200)
	c.LockMs, c.Deliveries = cmp.Or(c.LockMs, 30000), cmp.Or(c.Deliveries, 5)
	c.InFlight, c.Sessions = cmp.Or(c.InFlight, 2000), cmp.Or(c.Sessions, 2000)
	return c
}

func (c *Config) setDefaults() {
	c.Shares, c.Assignors = c.Shares.WithDefaults(), c.AssignorNames()
	c.SessionMsMin = cmp.Or(c.SessionMsMin, 6000)
	c.SessionMsMax = cmp.Or(c.SessionMsMax, 30*60*1000)
	c.MetadataMax = cmp.Or(c.MetadataMax, 4096)
	c.Consumers.SessionMs = cmp.Or(c.Consumers.SessionMs, 45000)
	c.Consumers.HeartbeatMs = cmp.Or(c.Consumers.HeartbeatMs, 5000)
	c.RetentionMs = cmp.Or(c.RetentionMs, 7*24*3600*1000)
	c.RetentionCheckMs = cmp.Or(c.RetentionCheckMs, 600_000)
}

// setting is a numeric setting: its range, and how it is stored in a Config.
type setting struct {
	least, most int64
	set         func(c *Config, v int64)
	get         func(c *Config) int64
}

// integer returns a setting that is stored unchanged in a field.
func integer[T int | int32](least, most int64, field func(*Config) *T) setting {
	return setting{least, most, func(c *Config, v int64) { *field(c) = T(v) }, func(c *Config) int64 { return int64(*field(c)) }}
}

// settings are the rules by the names that Kafka's brokers give them.
var settings = map[string]setting{
	"group.min.session.timeout.ms": integer(1, 1<<31-1, func(c *Config) *int32 { return &c.SessionMsMin }),
	"group.max.session.timeout.ms": integer(1, 1<<31-1, func(c *Config) *int32 { return &c.SessionMsMax }),
	"group.max.size": {1, 1<<31 - 1,
		func(c *Config, v int64) { c.SizeMax = int(v) },
		func(c *Config) int64 { return int64(cmp.Or(c.SizeMax, 1<<31-1)) }},
	"group.consumer.session.timeout.ms":    integer(1, 1<<31-1, func(c *Config) *int32 { return &c.Consumers.SessionMs }),
	"group.consumer.heartbeat.interval.ms": integer(1, 1<<31-1, func(c *Config) *int32 { return &c.Consumers.HeartbeatMs }),
	"group.consumer.max.size": {1, 1<<31 - 1,
		func(c *Config, v int64) { c.Consumers.SizeMax = int(v) },
		func(c *Config) int64 { return int64(cmp.Or(c.Consumers.SizeMax, 1<<31-1)) }},
	"group.share.session.timeout.ms":         integer(1, 1<<31-1, func(c *Config) *int32 { return &c.Shares.SessionMs }),
	"group.share.heartbeat.interval.ms":      integer(1, 1<<31-1, func(c *Config) *int32 { return &c.Shares.HeartbeatMs }),
	"group.share.max.size":                   integer(1, 1000, func(c *Config) *int { return &c.Shares.SizeMax }),
	"group.share.record.lock.duration.ms":    integer(1000, 3600000, func(c *Config) *int { return &c.Shares.LockMs }),
	"group.share.delivery.count.limit":       integer(2, 10, func(c *Config) *int { return &c.Shares.Deliveries }),
	"group.share.partition.max.record.locks": integer(100, 10000, func(c *Config) *int { return &c.Shares.InFlight }),
	"group.share.max.share.sessions":         integer(1, 1<<31-1, func(c *Config) *int { return &c.Shares.Sessions }),
	"group.initial.rebalance.delay.ms": {0, 1<<31 - 1,
		func(c *Config, v int64) { c.InitialDelay = core.Time(v) * core.Millisecond },
		func(c *Config) int64 { return int64(c.InitialDelay / core.Millisecond) }},
	"offset.metadata.max.bytes":           integer(1, 1<<31-1, func(c *Config) *int { return &c.MetadataMax }),
	"offsets.retention.check.interval.ms": integer(1, 1<<31-1, func(c *Config) *int32 { return &c.RetentionCheckMs }),
	"offsets.retention.minutes": {1, 1<<31 - 1,
		func(c *Config, v int64) { c.RetentionMs = v * 60_000 },
		func(c *Config) int64 { return c.RetentionMs / 60_000 }},
}

// ErrUnknownSetting is returned by Config.Set for a name that is not a group setting.
var ErrUnknownSetting = errors.New("unknown setting")

// Set changes a rule by the name that it has in Kafka.
func (c *Config) Set(name, value string) error {
	if name == migrationPolicy {
		p := slices.Index(policies, strings.ToLower(value))
		if p < 0 {
			return fmt.Errorf("setting %q: invalid value %q (use one of %q)", name, value, policies)
		}
		c.Migration = Migration(p)
		return nil
	}
	if is, err := c.setBound(name, value); is {
		return err
	}
	if is, err := c.setAssignors(name, value); is {
		return err
	}
	s, ok := settings[name]
	if !ok {
		return fmt.Errorf("%w %q", ErrUnknownSetting, name)
	}
	v, err := strconv.ParseInt(value, 10, 64)
	if err != nil || v < s.least || v > s.most {
		return wrongNumber(name, value, s.least, s.most)
	}
	s.set(c, v)
	return nil
}

// Shown gives all rules by their names in Kafka.
func (c Config) Shown() map[string]string {
	c.setDefaults()
	out := map[string]string{migrationPolicy: policies[c.Migration], shareAssignors: assign.NameSimple,
		consumerAssignors: strings.Join(c.Assignors, ",")}
	for i := range bounds {
		_, least, most := bounds[i].names()
		_, from, to := c.limits(&bounds[i])
		out[least], out[most] = strconv.FormatInt(from, 10), strconv.FormatInt(to, 10)
	}
	for name, s := range settings {
		out[name] = strconv.FormatInt(s.get(&c), 10)
	}
	return out
}
