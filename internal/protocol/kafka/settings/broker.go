package settings

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Scope says who may be told another value while brokers run.
type Scope int8

// The scopes.
const (
	Fixed   Scope = iota // nobody: it is how the node was started
	ForAll               // all brokers together: what topics take from it is the cluster's
	ForEach              // all brokers, or one
)

// BrokerSetting is one setting of brokers.
type BrokerSetting struct {
	Name  string
	Scope Scope
	def   string
	rule
}

// The settings that are named in code.
const (
	AutoCreate   = "auto.create.topics.enable"
	Partitions   = "num.partitions"
	Copies       = "default.replication.factor"
	MinInSync    = "min.insync.replicas"
	LeaderRate   = "leader.replication.throttled.rate"
	FollowerRate = "follower.replication.throttled.rate"
	BetweenDisks = "replica.alter.log.dirs.io.max.bytes.per.second"

	ProducerExpiration = "producer.id.expiration.ms"
	VerifyPartitions   = "transaction.partition.verification.enable"
)

var someInt = rule{kind: Int, low: 1, high: maxInt}

// Brokers are the settings of brokers, ordered by name: those that topics take theirs
// from, and these. Threads and their buffers are kept and shown, without effect.
var Brokers = func() []BrokerSetting {
	text := rule{kind: String}
	all := []BrokerSetting{
		{AutoCreate, ForAll, "true", anyBool},
		{Partitions, ForAll, "1", someInt},
		{Copies, ForAll, "1", rule{kind: Int, low: 1, high: 7}},
		{LeaderRate, ForEach, "", anyLong},
		{FollowerRate, ForEach, "", anyLong},
		{BetweenDisks, ForEach, "", anyLong},
		{ProducerExpiration, ForEach, "86400000", someInt},
		{VerifyPartitions, ForEach, "true", anyBool},
		{"background.threads", ForEach, "10", someInt},
		{"log.cleaner.backoff.ms", ForEach, "15000", anyLong},
		{"log.cleaner.dedupe.buffer.size", ForEach, "134217728", anyLong},
		{"log.cleaner.io.buffer.load.factor", ForEach, "0.9", rule{kind: Double}},
		{"log.cleaner.io.buffer.size", ForEach, "524288", anyInt},
		{"log.cleaner.threads", ForEach, "1", anyInt},
		{"num.io.threads", ForEach, "8", someInt},
		{"num.network.threads", ForEach, "3", someInt},
		{"num.recovery.threads.per.data.dir", ForEach, "2", someInt},
		{"num.replica.fetchers", ForEach, "1", anyInt},
		{balances, Fixed, "true", anyBool},
		{looks, Fixed, "300", rule{kind: Long, low: 1, high: maxInt}},
		{"advertised.listeners", Fixed, "", text},
		{"broker.id", Fixed, "-1", rule{kind: Int, low: -1, high: maxInt}},
		{"broker.rack", Fixed, "", text},
		{"connections.max.reauth.ms", Fixed, "0", anyLong},
		{"delete.topic.enable", Fixed, "true", anyBool},
		{"group.consumer.assignors", Fixed, "uniform,range", anyList},
		{"group.consumer.heartbeat.interval.ms", Fixed, "5000", someInt},
		{"group.consumer.max.heartbeat.interval.ms", Fixed, "15000", someInt},
		{"group.consumer.max.session.timeout.ms", Fixed, "60000", someInt},
		{"group.consumer.max.size", Fixed, "2147483647", someInt},
		{"group.consumer.migration.policy", Fixed, "bidirectional", text},
		{"group.consumer.min.heartbeat.interval.ms", Fixed, "5000", someInt},
		{"group.consumer.min.session.timeout.ms", Fixed, "45000", someInt},
		{"group.consumer.session.timeout.ms", Fixed, "45000", someInt},
		{"group.initial.rebalance.delay.ms", Fixed, "3000", anyInt},
		{"group.max.session.timeout.ms", Fixed, "1800000", anyInt},
		{"group.max.size", Fixed, "2147483647", someInt},
		{"group.min.session.timeout.ms", Fixed, "6000", anyInt},
		{"group.share.assignors", Fixed, "simple", anyList},
		{"group.share.delivery.count.limit", Fixed, "5", someInt},
		{"group.share.heartbeat.interval.ms", Fixed, "5000", someInt},
		{"group.share.max.delivery.count.limit", Fixed, "10", someInt},
		{"group.share.max.heartbeat.interval.ms", Fixed, "15000", someInt},
		{"group.share.max.partition.max.record.locks", Fixed, "4000", someInt},
		{"group.share.max.record.lock.duration.ms", Fixed, "60000", someInt},
		{"group.share.max.session.timeout.ms", Fixed, "60000", someInt},
		{"group.share.max.share.sessions", Fixed, "2000", someInt},
		{"group.share.max.size", Fixed, "200", someInt},
		{"group.share.min.delivery.count.limit", Fixed, "2", someInt},
		{"group.share.min.heartbeat.interval.ms", Fixed, "5000", someInt},
		{"group.share.min.partition.max.record.locks", Fixed, "100", someInt},
		{"group.share.min.record.lock.duration.ms", Fixed, "15000", someInt},
		{"group.share.min.session.timeout.ms", Fixed, "45000", someInt},
		{"group.share.partition.max.record.locks", Fixed, "2000", someInt},
		{"group.share.record.lock.duration.ms", Fixed, "30000", someInt},
		{"group.share.session.timeout.ms", Fixed, "45000", someInt},
		{"listener.security.protocol.map", Fixed,
			"SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT", text},
		{"listeners", Fixed, "PLAINTEXT://:9092", text},
		{"log.dir", Fixed, "/tmp/kafka-logs", text},
		{"log.dirs", Fixed, "", text},
		{"log.flush.scheduler.interval.ms", Fixed, forever, anyLong},
		{"log.retention.check.interval.ms", Fixed, "300000", someLong},
		{"log.retention.hours", Fixed, "168", limitInt},
		{"log.retention.minutes", Fixed, "", limitInt},
		{"log.roll.hours", Fixed, "168", someInt},
		{"log.roll.jitter.hours", Fixed, "0", anyInt},
		{"max.incremental.fetch.session.cache.slots", Fixed, "1000", anyInt},
		{"max.request.partition.size.limit", Fixed, "2000", someInt},
		{"node.id", Fixed, "", anyInt},
		{"offset.metadata.max.bytes", Fixed, "4096", anyInt},
		{"offsets.retention.check.interval.ms", Fixed, "600000", someLong},
		{"offsets.retention.minutes", Fixed, "10080", anyInt},
		{"offsets.topic.num.partitions", Fixed, "50", someInt},
		{"offsets.topic.replication.factor", Fixed, "3", rule{kind: Short}},
		{"process.roles", Fixed, "", anyList},
		{RemoteStorageSystem, Fixed, "false", anyBool},
		{"replica.selector.class", Fixed, "", text},
		{"sasl.enabled.mechanisms", Fixed, "GSSAPI", anyList},
		{"socket.request.max.bytes", Fixed, "104857600", someInt},
		{"ssl.principal.mapping.rules", Fixed, "DEFAULT", text},
		{"transaction.max.timeout.ms", Fixed, "900000", someInt},
		{"transaction.state.log.num.partitions", Fixed, "50", someInt},
		{"transactional.id.expiration.ms", Fixed, "604800000", someInt},
	}
	for i := range Topics {
		if t := &Topics[i]; t.Broker != "" {
			one := BrokerSetting{t.Broker, ForAll, t.def, t.rule}
			if coarser[t.Broker] != nil {
				one.def = "" // that of the coarser one
			}
			all = append(all, one)
		}
	}
	slices.SortFunc(all, func(a, b BrokerSetting) int { return strings.Compare(a.Name, b.Name) })
	return all
}()

// coarser are the settings that say the same in greater units, and hold where the first
// says nothing.
var coarser = map[string][]string{
	brokerFlushInterval:  {"log.flush.scheduler.interval.ms"},
	"log.retention.ms":   {"log.retention.minutes", "log.retention.hours"},
	"log.roll.jitter.ms": {"log.roll.jitter.hours"},
	"log.roll.ms":        {"log.roll.hours"},
}

// FindBroker gives a broker's setting, or nil.
func FindBroker(name string) *BrokerSetting {
	i, ok := slices.BinarySearchFunc(Brokers, name, func(s BrokerSetting, n string) int {
		return strings.Compare(s.Name, n)
	})
	if !ok {
		return nil
	}
	return &Brokers[i]
}

// Broker is what one broker was told, and where. It is not changed.
type Broker struct {
	Own     map[string]string // this one alone
	All     map[string]string // all brokers
	Started map[string]string // how its node was started
	Cluster map[string]string // from the cluster's default number of replicas; nil if that is 1

	SafeDefaults bool // the cluster has core.SafeDefaultsVersion

	base Topic // of topics that were told nothing
}

// NewBroker checks what topics take from a broker.
func NewBroker(own, all, started map[string]string) (*Broker, error) {
	return new(Broker).With(own, all, started)
}

// With is like NewBroker, but keeps Cluster and SafeDefaults.
func (b *Broker) With(own, all, started map[string]string) (*Broker, error) {
	b = &Broker{Own: own, All: all, Started: started, Cluster: b.Cluster, SafeDefaults: b.SafeDefaults}
	for i := range Topics {
		s := &Topics[i]
		v, from := s.Value(nil, b)
		if s.Name == "segment.bytes" && from == OfDefault {
			continue // the disk's own
		}
		if s.Name == flushMessages && from == OfDefault {
			continue // it sets no limit; see Topic.FlushesByDefault
		}
		if err := b.base.take(s, v); err != nil {
			return nil, err
		}
	}
	b.base.close()
	b.base.FlushesByDefault = b.flushesByDefault(nil)
	b.base.MinInSyncFromCluster = b.Cluster[MinInSync] != "" && b.IsDefault(MinInSync)
	return b, nil
}

// Synonyms gives where a setting has values, the one that holds first.
func (b *Broker) Synonyms(name string) []Value {
	var out []Value
	names := append([]string{name}, coarser[name]...)
	add := func(told map[string]string, from Source) {
		for _, n := range names {
			if v, ok := told[n]; ok && (n == name || len(out) > 0) {
				out = append(out, Value{n, v, from})
			}
		}
	}
	add(b.Own, OfBroker)
	add(b.All, OfCluster)
	add(b.Started, OfStart)
	add(b.Cluster, OfStart)
	add(defaults, OfDefault)
	return out
}

var defaults = func() map[string]string {
	m := map[string]string{}
	for i := range Brokers {
		if Brokers[i].def != "" {
			m[Brokers[i].Name] = Brokers[i].def
		}
	}
	return m
}()

// Unsaid says whether a node that is started so is started as if nothing were said.
func Unsaid(name, value string) bool { return defaults[name] == value && !IsFlush(name) }

// IsDefault reports whether a setting was configured neither at startup nor later. See also Unsaid.
func (b *Broker) IsDefault(name string) bool {
	return b.Own[name] == "" && b.All[name] == "" && b.Started[name] == ""
}

// find gives the value that holds, nil where there is none.
func (b *Broker) find(name string) *Value {
	if all := b.Synonyms(name); len(all) > 0 {
		return &all[0]
	}
	return nil
}

// Int gives a setting that is a number, 0 where nobody said one.
func (b *Broker) Int(name string) int64 {
	v := b.find(name)
	if v == nil {
		return 0
	}
	n, _ := strconv.ParseInt(strings.TrimSpace(v.Value), 10, 64) // checked when it was told
	return n
}

// Bool gives a setting that is true or false.
func (b *Broker) Bool(name string) bool {
	v := b.find(name)
	return v != nil && strings.EqualFold(strings.TrimSpace(v.Value), "true")
}

// CheckBroker refuses what a broker may not be told, or all of them where one is false.
func CheckBroker(told map[string]string, one bool) error {
	for _, name := range slices.Sorted(maps.Keys(told)) {
		s := FindBroker(name)
		switch {
		case s == nil:
			return badRequest("Unknown broker config name: %s", name)
		case s.Scope == Fixed:
			return badRequest("Cannot update these configs dynamically: Set(%s)", name)
		case one && s.Scope == ForAll:
			return badRequest("Cannot update these configs for a single broker "+
				"because topics use the cluster-wide value: Set(%s)", name)
		}
		if _, err := s.parse(name, told[name]); err != nil {
			return badRequest("%s", err)
		}
	}
	return nil
}
