package topology

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/wire"
)

// settingsPrefix is where the settings of broker groups stand: type settingsDoc.
const settingsPrefix = "rocket/settings/"

// The settings of a broker group, by RocketMQ's names.
const (
	SettingKeep     = "fileReservedTime"
	SettingSize     = "maxMessageSize"
	SettingDelays   = "messageDelayLevel"
	SettingTimerMax = "timerMaxDelaySec"

	SettingCheckAfter         = "transactionTimeOut"
	SettingCheckInterval      = "transactionCheckInterval"
	SettingCheckMax           = "transactionCheckMax"
	SettingRejectTransactions = "rejectTransactionMessage"
)

// MessageSizeMax is how large a message may be at most: with its header and properties it must fit
// in one frame of the protocol.
const MessageSizeMax = 16<<20 - 64<<10

// Settings are those of a broker group that are in force. They are never changed.
type Settings struct {
	KeepHours    int64
	MessageBytes int
	DelayText    string
	Delays       []int64 // ms of each level
	TimerMaxMs   int64

	CheckAfterMs       int64 // age of an open transaction at its first check
	CheckIntervalMs    int64
	CheckMax           int64 // checks that reach a producer, before the transaction is abandoned
	RejectTransactions bool

	past []pastDelays
}

// pastDelays are levels that were in force until a time: the oldest first.
type pastDelays struct {
	Until core.Stamp `json:"until"`
	Text  string     `json:"levels"`
	ms    []int64
}

// settingsDoc is what a group was told. Of a setting that the node is started with and that
// administrators change too, whichever was changed last counts.
type settingsDoc struct {
	Start map[string]string `json:"start,omitempty"` // by its node's configuration
	Set   map[string]string `json:"set,omitempty"`   // by administrators
	Past  []pastDelays      `json:"past,omitempty"`
}

func (d *settingsDoc) get(name string) (string, bool) {
	if v, ok := d.Set[name]; ok {
		return v, true
	}
	v, ok := d.Start[name]
	return v, ok
}

// DefaultSettings are RocketMQ's. size is another limit of messages, 0: its own.
func DefaultSettings(size int) *Settings {
	s := &Settings{KeepHours: 72, MessageBytes: cmp.Or(size, 4<<20), TimerMaxMs: 3 * 24 * 3600 * 1000,
		CheckAfterMs: 6000, CheckIntervalMs: 30_000, CheckMax: 15}
	_ = s.set(SettingDelays, "1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h")
	return s
}

// Values returns every setting by its name.
func (s *Settings) Values() map[string]string {
	text := func(n int64) string { return strconv.FormatInt(n, 10) }
	return map[string]string{SettingKeep: text(s.KeepHours), SettingSize: strconv.Itoa(s.MessageBytes),
		SettingDelays: s.DelayText, SettingTimerMax: text(s.TimerMaxMs / 1000), SettingCheckAfter: text(s.CheckAfterMs),
		SettingCheckInterval: text(s.CheckIntervalMs), SettingCheckMax: text(s.CheckMax),
		SettingRejectTransactions: strconv.FormatBool(s.RejectTransactions)}
}

// SettingNames returns the names of a broker group's settings, sorted.
func SettingNames() []string { return slices.Sorted(maps.Keys(new(Settings).Values())) }

// IsSetting reports whether a broker group has a setting of that name.
func IsSetting(name string) bool { return slices.Contains(SettingNames(), name) }

const hourMs = 3600 * 1000

// OrphanMs returns how long an open transaction waits for a producer if its half topic has an age limit, as it does before
// core.SafeDefaultsVersion. Even with the longest check interval, it is abandoned before InternalKeepMs has passed.
func (s *Settings) OrphanMs() int64 { return min(s.KeepHours, 48) * hourMs }

// CheckSetting refuses a value that a setting cannot have.
func CheckSetting(name, value string) error { return (&Settings{}).set(name, value) }

func (s *Settings) set(name, value string) error {
	number := func(least, most int64, what string) (int64, error) {
		n, err := strconv.ParseInt(value, 10, 64)
		if err != nil || n < least || n > most {
			return 0, fmt.Errorf("%s=%s: must be a number of %s from %d to %d", name, value, what, least, most)
		}
		return n, nil
	}
	var n int64
	var err error
	switch name {
	case SettingKeep:
		n, err = number(1, math.MaxInt32, "hours")
		s.KeepHours = n
	case SettingSize:
		n, err = number(1, MessageSizeMax, "bytes")
		s.MessageBytes = int(n)
	case SettingTimerMax:
		n, err = number(1, math.MaxInt32, "seconds")
		s.TimerMaxMs = n * 1000
	case SettingCheckAfter:
		s.CheckAfterMs, err = number(0, 24*hourMs, "milliseconds")
	case SettingCheckInterval:
		s.CheckIntervalMs, err = number(1, 12*hourMs, "milliseconds")
	case SettingCheckMax:
		s.CheckMax, err = number(1, math.MaxInt32, "checks")
	case SettingRejectTransactions:
		if s.RejectTransactions, err = strconv.ParseBool(value); err != nil {
			err = fmt.Errorf("%s=%s: must be true or false", name, value)
		}
	case SettingDelays:
		s.Delays, err = delaysOf(value)
		s.DelayText = value
	default:
		err = fmt.Errorf("%s is not a broker setting", name)
	}
	return err
}

// delaysOf reads levels such as "1s 5s 10m".
func delaysOf(text string) (all []int64, err error) {
	units := map[byte]int64{'s': 1000, 'm': 60 * 1000, 'h': 3600 * 1000, 'd': 24 * 3600 * 1000}
	for word := range strings.FieldsSeq(text) {
		unit := units[word[len(word)-1]]
		n, err := strconv.ParseInt(word[:len(word)-1], 10, 64)
		if err != nil || unit == 0 || n < 0 || n > math.MaxInt32*1000/unit {
			return nil, fmt.Errorf("%s: invalid level %q (use a number followed by s, m, h or d, for example 1s 5s 10m 2h)",
				SettingDelays, word)
		}
		all = append(all, n*unit)
	}
	if len(all) == 0 || len(all) > QueuesMax {
		return nil, fmt.Errorf("%s: expected 1 to %d levels, got %d", SettingDelays, QueuesMax, len(all))
	}
	return all, nil
}

// Level gives the queue in which messages of a delay level wait. What is above the last level is
// the last.
func (s *Settings) Level(level int64) int {
	return int(min(max(level, 1), int64(len(s.Delays)))) - 1
}

// Delay gives how long a message waits in the queue of a level that was stored there at a time: as long
// as the level was then, or as it is now if that is less. So nobody waits behind one with an older level.
func (s *Settings) Delay(queue int, stored core.Stamp) int64 {
	now := int64(math.MaxInt64)
	if queue < len(s.Delays) {
		now = s.Delays[queue]
	}
	for _, p := range s.past {
		if queue < len(p.ms) && (stored < p.Until || now == math.MaxInt64) {
			return min(now, p.ms[queue])
		}
	}
	if now == math.MaxInt64 {
		return 0
	}
	return now
}

// longest gives the longest delay that a message can wait for by a level.
func (s *Settings) longest() int64 {
	most := slices.Max(s.Delays)
	for _, p := range s.past {
		most = max(most, slices.Max(p.ms))
	}
	return most
}

// The attributes of a topic that override its broker's retention.
const (
	AttributeCleanup = "cleanup.policy"
	AttributeReserve = "reserve.time" // hours
)

// Compacted reports whether the topic keeps the last message of each key, regardless of its age.
func (d *TopicDoc) Compacted() bool {
	return strings.EqualFold(d.Attributes[AttributeCleanup], "COMPACTION")
}

// InternalKeepMs returns how long the broker's own topics keep a message that is no longer needed. It exceeds all delays.
func (s *Settings) InternalKeepMs() int64 {
	return max(s.KeepHours*hourMs, 72*hourMs, s.longest()+24*hourMs)
}

// keep returns the retention of a topic's queues at a cluster version. Dead letters have no age limit unless their topic
// sets one. The topics of transactions have none either, because package transaction trims them.
func (s *Settings) keep(topic string, d *TopicDoc, version int) core.Keep {
	unlimited := topic == HalfTopic || topic == OpTopic || interop.HoldsDeadLetters(topic) && !d.Compacted() && d.reservedHours() == 0
	if unlimited && version >= core.SafeDefaultsVersion {
		return core.Keep{SegmentMs: 18 * hourMs, Tier: d.tiering()} // a trim frees only whole segments
	}
	if Internal(topic) {
		return core.Keep{MsMax: s.InternalKeepMs()}
	}
	if d.Compacted() {
		return core.Keep{Compact: true, TombstoneMs: 24 * hourMs, DirtyRatio: 0.5, SegmentMs: 24 * hourMs, Tier: d.tiering()}
	}
	if hours := d.reservedHours(); hours > 0 {
		return core.Keep{MsMax: hours * hourMs, Tier: d.tiering()}
	}
	return core.Keep{MsMax: s.KeepHours * hourMs, Tier: d.tiering()}
}

// reservedHours returns the topic's own retention, or 0 if it has that of its broker.
func (d *TopicDoc) reservedHours() int64 {
	hours, err := strconv.ParseInt(d.Attributes[AttributeReserve], 10, 64)
	if err != nil || hours < 0 {
		return 0
	}
	return min(hours, math.MaxInt32)
}

// settingsOf gives the settings that a document has, or the defaults.
func (v *View) settingsOf(d *settingsDoc) *Settings {
	s := *v.plain
	for _, name := range slices.Concat(slices.Collect(maps.Keys(d.Start)), slices.Collect(maps.Keys(d.Set))) {
		if value, _ := d.get(name); CheckSetting(name, value) == nil { // else a later release wrote it
			_ = s.set(name, value)
		}
	}
	for _, p := range d.Past {
		if ms, err := delaysOf(p.Text); err == nil {
			p.ms = ms
			s.past = append(s.past, p)
		}
	}
	return &s
}

func (v *View) settingsChanged(group string, d *core.Document) {
	v.groups.Store(nil)
	var doc settingsDoc
	if d.Value == nil || json.Unmarshal(d.Value, &doc) != nil {
		delete(v.settings, group)
		return
	}
	v.settings[group] = v.settingsOf(&doc)
}

// Set changes settings of a group, which were checked: at once at every node, and for the messages that are
// there too. done is called once, on the node's loop.
func (v *View) Set(group string, values map[string]string, now core.Stamp, done func(error)) {
	v.alterSettings(group, now, func(d *settingsDoc) {
		if d.Set == nil {
			d.Set = map[string]string{}
		}
		maps.Copy(d.Set, values)
	}, done)
}

// StartWith notes with which settings a group's node was started. Those that changed since its last start count
// more than what administrators set before.
func (v *View) StartWith(group string, values map[string]string, now core.Stamp, done func(error)) {
	v.alterSettings(group, now, func(d *settingsDoc) {
		for name, value := range values {
			if d.Start[name] != value {
				delete(d.Set, name)
			}
		}
		d.Start = maps.Clone(values)
	}, done)
}

// alterSettings changes a group's document and then its queues.
func (v *View) alterSettings(group string, now core.Stamp, alter func(d *settingsDoc), done func(error)) {
	var changed bool
	front.UpdateOnLoop(v.core.Cluster(), func(tx *front.Tx) error {
		var d settingsDoc
		old, _ := tx.Get(settingsPrefix + group)
		_ = json.Unmarshal(old.Value, &d) // what cannot be read is replaced
		was := v.settingsOf(&d)
		before := wire.Encode(&d)
		alter(&d)
		if !slices.Equal(was.Delays, v.settingsOf(&d).Delays) {
			d.Past = append(d.Past, pastDelays{Until: now, Text: was.DelayText})
		}
		d.Past = slices.DeleteFunc(d.Past, func(p pastDelays) bool { return p.Until+core.Stamp(was.longest()) < now })
		after := wire.Encode(&d)
		if changed = string(after) != string(before); changed {
			tx.Put(settingsPrefix+group, after)
		}
		return nil
	}, func(err error) {
		if err != nil || !changed {
			done(err)
			return
		}
		v.retain(group, done)
	})
}

// retain applies a group's settings to its existing queues.
func (v *View) retain(group string, done func(error)) {
	v.alterQueues(func(tx *front.Tx) []core.Change { return v.retentionAlters(v.readSettings(tx, group)) }, done)
}

// retentionAlters returns the changes that apply a group's settings to its queues.
func (v *View) retentionAlters(g *Group) (puts []core.Change) {
	for _, name := range v.Topics() {
		if t := v.Topic([]byte(name)); t != nil && t.Part(g.Name) != nil {
			puts = v.appendRetention(puts, g, t, t.Part(g.Name))
		}
	}
	return puts
}

// RetainTopics applies the attributes of changed topics to their existing queues at all brokers.
func (v *View) RetainTopics(changed []*Change, done func(error)) {
	v.alterQueues(func(tx *front.Tx) (puts []core.Change) {
		for _, c := range changed {
			if t := v.readTopic(tx, c.Topic); t != nil {
				for _, p := range t.Parts {
					puts = v.appendRetention(puts, v.Group(p.Group), t, p)
				}
			}
		}
		return puts
	}, done)
}

// readSettings is like Group, and makes a transaction depend on the group's settings.
func (v *View) readSettings(tx *front.Tx, group string) *Group {
	tx.Depend(settingsPrefix + group)
	return v.Group(group)
}

// readTopic is like Topic, and makes a transaction depend on the result.
func (v *View) readTopic(tx *front.Tx, name string) *Topic {
	tx.Depend(topicPrefix + name)
	return v.Topic([]byte(name))
}

// appendRetention appends a change for each queue of p whose retention differs from the settings of its group g.
func (v *View) appendRetention(puts []core.Change, g *Group, t *Topic, p *Part) []core.Change {
	if t.Shared != nil {
		return puts
	}
	target := v.retentionTarget(g, t)
	for _, q := range p.Queues {
		st := q.Stream.Load()
		if st == nil || st.Queue != nil || st.Role != core.RoleOwn {
			continue
		}
		if keep := target.Retention(v.core.Cluster(), st); st.Keep != keep {
			puts = append(puts, core.Change{Stream: q.Name, IfID: st.ID, Alter: &core.Alteration{Keep: &keep}})
		}
	}
	return puts
}
