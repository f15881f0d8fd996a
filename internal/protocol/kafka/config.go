package kafka

import (
	"cmp"
	"crypto/rand"
	"log/slog"
	"maps"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/events"
	"trine/internal/front/socket"
	"trine/internal/protocol/kafka/group"
	"trine/internal/protocol/kafka/sasl"
	"trine/internal/protocol/kafka/settings"
	"trine/internal/protocol/kafka/topics"
	"trine/internal/protocol/kafka/txn"
	"trine/internal/service/auth"
	"trine/internal/service/counters"
	"trine/internal/service/limits"
)

// Config has the settings of a Front. Zero values select the defaults.
type Config struct {
	MinCopies         int  // the lowest replication factor of a new topic, whatever its creator requests; 0 means none
	DefaultCopies     int  // the default replication factor; 0 follows the cluster's default number of replicas
	MinInSync         int  // the default of min.insync.replicas; 0 likewise
	NearestCopy       bool // consumers that name a rack are sent to a replica there
	HasBucket         bool // topics may enable tiered storage
	AutoCreate        bool // a Metadata request may create topics
	Partitions        int  // of a new topic; the default is 1
	OffsetsPartitions int  // of __consumer_offsets; the default is 16
	TxnPartitions     int  // of __transaction_state; the default is 16
	RequestBytesMax   int  // a larger request closes its connection; the default is 100 MiB

	// DescribeConfigs shows these in Kafka's syntax, such as PLAINTEXT://127.0.0.1:9092.
	Listeners, Advertised string

	Dir  string                     // the log directory that clients are shown; the default is "trine"
	Disk func() (total, free int64) // its space in bytes; may be nil

	Gate       *auth.Gate    // nil allows everything to every client
	LoginMax   core.Time     // after which a client must log in again; 0 means never
	Principals *sasl.Mapping // names the clients with certificates; nil uses the subject

	RetentionEach core.Time // log.retention.check.interval.ms; the default is 5 minutes
	HangingAfter  core.Time // see transactions.Config; the default is 20 minutes
	Groups        group.Config
	Transactions  txn.Config
	Balance       settings.Balance // only shown here; the node applies it
	Topics        settings.TopicDefaults
	Rates         settings.ReplicationRates

	// The node's services. Each may be nil.
	Events  *events.Events
	Roster  *socket.Roster     // for referrals to the primary
	Copying func(core.Copying) // applies the limits of the replication rate
	Traffic *counters.Meter
	Limits  *limits.Limiter
	Work    front.Work
	Log     *slog.Logger

	// Tests and simulations replace these; see env.Node.
	Now   func() core.Now
	Later func(at core.Time, f func())
	NewID func() [16]byte
}

func (c *Config) setDefaults(timers *front.Timers) {
	c.Partitions = cmp.Or(c.Partitions, 1)
	c.OffsetsPartitions = cmp.Or(c.OffsetsPartitions, 16)
	c.TxnPartitions = cmp.Or(c.TxnPartitions, 16)
	c.RequestBytesMax = cmp.Or(c.RequestBytesMax, core.RequestBytesMax)
	c.Dir = cmp.Or(c.Dir, "trine")
	c.RetentionEach = cmp.Or(c.RetentionEach, 5*core.Minute)
	c.Log = cmp.Or(c.Log, slog.Default())
	if c.Now == nil {
		c.Now = front.SystemClock()
	}
	if now := c.Now; c.Later == nil {
		c.Later = func(at core.Time, do func()) { timers.At(now().Mono, at, do) }
	}
	if c.NewID == nil {
		c.NewID = randomUUID
	}
}

func randomUUID() (id [16]byte) {
	_, _ = rand.Read(id[:]) // never fails
	id[6], id[8] = id[6]&0x0f|0x40, id[8]&0x3f|0x80
	return id
}

// staticSettings returns the configuration under Kafka's names.
func (c *Config) staticSettings() map[string]string {
	m := c.Groups.Shown()
	maps.Copy(m, c.Balance.Shown())
	maps.Copy(m, c.Topics.Shown())
	maps.Copy(m, c.Rates)
	maps.Copy(m, c.Transactions.Shown())
	for name, v := range map[string]int{settings.Partitions: c.Partitions, settings.Copies: max(c.DefaultCopies, 1),
		settings.MinInSync: max(c.MinInSync, 1), "offsets.topic.num.partitions": c.OffsetsPartitions,
		"transaction.state.log.num.partitions": c.TxnPartitions,
		"offsets.topic.replication.factor":     max(topics.InternalReplicasMin, c.DefaultCopies),
		"socket.request.max.bytes":             c.RequestBytesMax} {
		m[name] = strconv.Itoa(v)
	}
	m[settings.AutoCreate] = strconv.FormatBool(c.AutoCreate)
	m["process.roles"], m["log.dirs"] = "broker,controller", c.Dir
	m["sasl.enabled.mechanisms"] = strings.Join(sasl.Enabled(c.Gate), ",")
	m[sasl.MappingRules] = c.Principals.String()
	m["connections.max.reauth.ms"] = strconv.FormatInt(int64(c.LoginMax/core.Millisecond), 10)
	m["log.retention.check.interval.ms"] = strconv.FormatInt(int64(c.RetentionEach/core.Millisecond), 10)
	if c.Listeners != "" {
		m["listeners"], m["advertised.listeners"] = c.Listeners, c.Advertised
	}
	if c.HasBucket {
		m[settings.RemoteStorageSystem] = "true"
	}
	if c.NearestCopy {
		m["replica.selector.class"] = "org.apache.kafka.common.replica.RackAwareReplicaSelector"
	}
	return m
}
