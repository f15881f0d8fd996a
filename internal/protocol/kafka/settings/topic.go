package settings

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/core/record"
)

// Topic is a topic's settings, as they act.
type Topic struct {
	Written map[string]string // as they were given

	Compact     bool
	Tiered      bool // remote.storage.enable; uploads may still be disabled
	Keep        core.Keep
	Local       core.LocalRules
	Codec       record.Codec
	Producers   bool // the codec is the producer's
	RecordsMax  int  // max.message.bytes, and at most core.BatchBytesMax
	AppendTime  bool
	BeforeMsMax int64
	AfterMsMax  int64

	// MinInSyncFromCluster is set if min.insync.replicas comes from Broker.Cluster.
	MinInSyncFromCluster bool
	// FlushesByDefault is set if no flush setting applies, so that only records with acks=all wait for a flush.
	FlushesByDefault bool

	majority  bool
	minInSync int
	minZones  int
	unclean   bool
	flushMs   int64
	maxLagMs  int64

	Retain  bool // cleanup.policy has "delete"
	tiering tiering
}

// Setting is one topic setting.
type Setting struct {
	Name   string
	Broker string // the broker's setting that it takes where it is not given; "": none
	def    string
	rule
	set func(t *Topic, v string, n float64) // nil: no effect; docs/kafka/COMPATIBILITY.md must list it
}

// Kind says what values it takes.
func (s *Setting) Kind() Kind { return s.kind }

// MinZones is the topic setting for the number of zones that must have a record with acks=all.
const MinZones = "trine.min.zones"

const hourMs = 3600 * 1000

var (
	anyInt    = rule{kind: Int, high: maxInt}
	anyLong   = rule{kind: Long, high: maxLong}
	someLong  = rule{kind: Long, low: 1, high: maxLong}
	limitLong = rule{kind: Long, low: -1, high: maxLong}
	limitInt  = rule{kind: Int, low: -1, high: maxInt}
	localLong = rule{kind: Long, low: -2, high: maxLong}
	anyBool   = rule{kind: Bool}
	anyList   = rule{kind: List}
	replicas  = rule{kind: List, pairs: true}
)

// Topics are a topic's settings, ordered by name.
var Topics = []Setting{
	{"cleanup.policy", "log.cleanup.policy", "delete",
		rule{kind: List, oneOf: []string{"compact", "delete"}}, func(t *Topic, v string, _ float64) {
			t.Compact, t.Retain = slices.Contains(items(v), "compact"), slices.Contains(items(v), "delete")
		}},
	{"compression.gzip.level", "compression.gzip.level", "-1", rule{kind: Int, low: 1, high: 9, or: -1}, nil},
	{"compression.lz4.level", "compression.lz4.level", "9", rule{kind: Int, low: 1, high: 17}, nil},
	{"compression.type", "compression.type", "producer", rule{kind: String, oneOf: []string{
		"uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"}}, func(t *Topic, v string, _ float64) {
		t.Producers = v == "producer"
		t.Codec = map[string]record.Codec{"zstd": record.Zstd, "lz4": record.LZ4, "snappy": record.Snappy,
			"gzip": record.Gzip}[v]
	}},
	{"compression.zstd.level", "compression.zstd.level", "3", rule{kind: Int, low: -131072, high: 22}, nil},
	{"delete.retention.ms", "log.cleaner.delete.retention.ms", "86400000", anyLong,
		func(t *Topic, _ string, n float64) { t.Keep.TombstoneMs = long(n) }},
	{"file.delete.delay.ms", "log.segment.delete.delay.ms", "60000", anyLong, nil},
	{flushMessages, brokerFlushMessages, forever, someLong,
		func(t *Topic, _ string, n float64) { t.Local.FlushRecords = limit(n) }},
	{flushInterval, brokerFlushInterval, forever, anyLong,
		func(t *Topic, _ string, n float64) { t.flushMs, t.Local.FlushMs = long(n), limit(n) }},
	{followerReplicas, "", "", replicas, nil},
	{"index.interval.bytes", "log.index.interval.bytes", "4096", anyInt, nil},
	{leaderReplicas, "", "", replicas, nil},
	{"local.retention.bytes", "log.local.retention.bytes", "-2", localLong,
		func(t *Topic, _ string, n float64) { t.tiering.bytes.local = long(n) }},
	{"local.retention.ms", "log.local.retention.ms", "-2", localLong,
		func(t *Topic, _ string, n float64) { t.tiering.ms.local = long(n) }},
	{"max.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms", forever, someLong,
		func(t *Topic, _ string, n float64) { t.maxLagMs, t.Local.MaxCompactionLagMs = long(n), limit(n) }},
	{"max.message.bytes", "message.max.bytes", "1048588", anyInt,
		func(t *Topic, _ string, n float64) { t.RecordsMax = min(int(n), core.BatchBytesMax) }},
	{"message.timestamp.after.max.ms", "log.message.timestamp.after.max.ms", strconv.Itoa(hourMs), anyLong,
		func(t *Topic, _ string, n float64) { t.AfterMsMax = long(n) }},
	{"message.timestamp.before.max.ms", "log.message.timestamp.before.max.ms", forever, anyLong,
		func(t *Topic, _ string, n float64) { t.BeforeMsMax = long(n) }},
	{"message.timestamp.type", "log.message.timestamp.type", "CreateTime",
		rule{kind: String, oneOf: []string{"CreateTime", "LogAppendTime"}},
		func(t *Topic, v string, _ float64) { t.AppendTime = v == "LogAppendTime" }},
	{"min.cleanable.dirty.ratio", "log.cleaner.min.cleanable.ratio", "0.5", rule{kind: Double, high: 1},
		func(t *Topic, _ string, n float64) { t.Keep.DirtyRatio = float32(n) }},
	{"min.compaction.lag.ms", "log.cleaner.min.compaction.lag.ms", "0", anyLong,
		func(t *Topic, _ string, n float64) { t.Keep.CompactLagMs = long(n) }},
	{"min.insync.replicas", "min.insync.replicas", "1", rule{kind: Int, low: 1, high: maxInt},
		func(t *Topic, _ string, n float64) { t.minInSync = int(n) }},
	{"preallocate", "log.preallocate", "false", anyBool, nil},
	{copyLagBytes, "log." + copyLagBytes, "-1", limitLong, nil}, // as in Kafka, a lag of 0 ms takes precedence
	{copyLagMs, "log." + copyLagMs, "0", rule{kind: Long, low: -1, high: maxLong,
		onlyZero: "Trine does not delay uploads to tiered storage"}, nil},
	{"remote.log.copy.disable", "", "false", anyBool,
		func(t *Topic, v string, _ float64) { t.tiering.copyDisabled = isTrue(v) }},
	{"remote.log.delete.on.disable", "", "false", anyBool,
		func(t *Topic, v string, _ float64) { t.tiering.deleteOnDisable = isTrue(v) }},
	// Earlier releases refused "true", but stored it with white space. That must not enable tiered storage now.
	{RemoteStorage, "", "false", anyBool, func(t *Topic, _ string, _ float64) { t.Tiered = isTrue(t.Written[RemoteStorage]) }},
	{"retention.bytes", "log.retention.bytes", "-1", limitLong,
		func(t *Topic, _ string, n float64) { t.tiering.bytes.total = long(n) }},
	{"retention.ms", "log.retention.ms", "604800000", limitLong,
		func(t *Topic, _ string, n float64) { t.tiering.ms.total = long(n) }},
	{"segment.bytes", "log.segment.bytes", "1073741824", rule{kind: Int, low: 1 << 20, high: maxInt},
		func(t *Topic, _ string, n float64) { t.Keep.SegmentBytes = int64(n) }},
	{"segment.index.bytes", "log.index.size.max.bytes", "10485760", rule{kind: Int, low: 4, high: maxInt},
		nil},
	{"segment.jitter.ms", "log.roll.jitter.ms", "0", anyLong, nil},
	{"segment.ms", "log.roll.ms", "604800000", someLong,
		func(t *Topic, _ string, n float64) { t.Keep.SegmentMs = long(n) }},
	{MinZones, "", "1", rule{kind: Int, low: 1, high: 7},
		func(t *Topic, _ string, n float64) { t.minZones = int(n) }},
	{"trine.mode", "", "in-sync", rule{kind: String, oneOf: []string{"in-sync", "majority"}},
		func(t *Topic, v string, _ float64) { t.majority = v == "majority" }},
	{"unclean.leader.election.enable", "unclean.leader.election.enable", "false", anyBool,
		func(t *Topic, v string, _ float64) { t.unclean = strings.EqualFold(v, "true") }},
}

// FindTopic gives a topic's setting, or nil.
func FindTopic(name string) *Setting {
	i, ok := slices.BinarySearchFunc(Topics, name, func(s Setting, n string) int {
		return strings.Compare(s.Name, n)
	})
	if !ok {
		return nil
	}
	return &Topics[i]
}

// Value gives what a topic that was told written has of a setting.
func (s *Setting) Value(written map[string]string, b *Broker) (string, Source) {
	if v, ok := written[s.Name]; ok {
		return v, OfTopic
	}
	if all := b.withFlushDefault(b.Synonyms(s.Broker), written); len(all) > 0 {
		return all[0].Value, all[0].Source
	}
	return s.def, OfDefault
}

// Synonyms gives where a setting has values, the one that holds first.
func (s *Setting) Synonyms(written map[string]string, b *Broker) []Value {
	var out []Value
	if v, ok := written[s.Name]; ok {
		out = append(out, Value{s.Name, v, OfTopic})
	}
	if s.Broker != "" {
		out = append(out, b.withFlushDefault(b.Synonyms(s.Broker), written)...)
	}
	return out
}

// take takes one value.
func (t *Topic) take(s *Setting, v string) error {
	n, err := s.parse(s.Name, v)
	if err == nil && s.set != nil {
		s.set(t, strings.TrimSpace(v), n)
	}
	return err
}

// close settles what follows from several settings.
func (t *Topic) close() {
	ms, bytes := t.tiering.ms, t.tiering.bytes
	// A tiered topic can inherit compaction from a node that restarts with another default.
	t.Keep.Compact, t.Keep.MsMax, t.Keep.BytesMax = t.Compact && !t.Tiered, 0, 0
	if t.Retain {
		t.Keep.MsMax, t.Keep.BytesMax = limit(float64(ms.total)), limit(float64(bytes.total))
	}
	if t.Tiered && !t.tiering.copyDisabled { // without a local limit, the total one applies to the disks too
		t.Keep.Tier = core.Tiering{Upload: true, LocalMs: limit(float64(ms.local)), LocalBytes: limit(float64(bytes.local))}
	}
}

// Topic checks what a topic was told, and gives all of its settings as they act.
func (b *Broker) Topic(written map[string]string) (Topic, error) {
	t := b.base
	t.Written = written
	for _, name := range slices.Sorted(maps.Keys(written)) {
		s := FindTopic(name)
		if s == nil {
			return t, refuse("Unknown topic config name: %s", name)
		}
		if err := t.take(s, written[name]); err != nil {
			return t, err
		}
	}
	t.close()
	if _, own := written[MinInSync]; own {
		t.MinInSyncFromCluster = false
	}
	t.FlushesByDefault = b.flushesByDefault(written)
	if t.flushMs == 0 {
		t.Local.FlushRecords = 1
	}
	return t, nil
}

// CheckChange returns an error if t has a contradiction that it did not take over from its previous settings.
// Broker.Topic cannot check this, because topics that earlier releases accepted must keep working.
func (t *Topic) CheckChange(previous *Topic) error {
	minLag, maxLag := t.Keep.CompactLagMs, t.maxLagMs
	if minLag > maxLag && (minLag != previous.Keep.CompactLagMs || maxLag != previous.maxLagMs) {
		return refuse("conflict topic config setting min.compaction.lag.ms (%d) > max.compaction.lag.ms (%d)", minLag, maxLag)
	}
	return nil
}

// Defaults returns the settings of a topic that has none of its own.
func (b *Broker) Defaults() *Topic { return new(b.base) }

// WithoutClusterDefaults returns the settings that the topic would have without Broker.Cluster.
func (t *Topic) WithoutClusterDefaults() Topic {
	without := *t
	if t.MinInSyncFromCluster {
		without.minInSync, without.MinInSyncFromCluster = 1, false
	}
	return without
}

// Policy gives the policy of the topic's streams for so many copies. The minimum is
// never above the copies, as in Kafka.
func (t *Topic) Policy(copies int) core.Policy {
	if t.majority {
		return core.Majority(copies).WithMinZones(t.minZones)
	}
	flush := core.FlushLazy
	if t.Local.FlushRecords == 1 || t.FlushesByDefault {
		flush = core.FlushEach
	}
	minimum := min(t.minInSync, copies)
	if t.MinInSyncFromCluster { // a topic with two replicas must not stop when one fails
		minimum = min(minimum, max(1, copies-1))
	}
	p := core.InSync(copies, minimum, flush).WithMinZones(t.minZones)
	if t.unclean {
		p.Election = core.ElectAny
	}
	return p
}
