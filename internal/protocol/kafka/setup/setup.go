package setup

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/pflag"

	"trine/internal/core"
	"trine/internal/protocol"
	"trine/internal/protocol/kafka/group"
	"trine/internal/protocol/kafka/interop"
	"trine/internal/protocol/kafka/sasl"
	"trine/internal/protocol/kafka/settings"
	"trine/internal/protocol/kafka/txn"
)

const port = 9092

// Protocol is Kafka's.
var Protocol = protocol.Protocol{Idiom: &interop.Kafka, Settings: func(at func(port int) string) protocol.Settings {
	return &Settings{Listen: at(port), ListenTLS: protocol.Off, Partitions: 1, AutoCreate: true}
}, TopicForms: topicForms}

// Settings are those of Kafka's front end.
type Settings struct {
	Listen     string `toml:"listen"`
	ListenTLS  string `toml:"listen-tls"`
	Copies     int    `toml:"replicas"`     // default for new topics
	MinCopies  int    `toml:"min-replicas"` // lowest replication factor of new topics
	MinInSync  int    `toml:"min-in-sync"`  // default for new topics
	Partitions int    `toml:"partitions"`   // default for new topics
	AutoCreate bool   `toml:"auto-create"`  // topics are made when a client asks about them
	LoginMaxMs int    `toml:"login-max-ms"` // after which a client must log in again; 0: never

	More []string `toml:"listeners"`            // more of them: NAME://host:port
	Told []string `toml:"advertised-listeners"` // what clients are told: NAME://host:port

	NearestCopy bool              `toml:"nearest-replica"` // honor client.rack
	Settings    protocol.Borrowed `toml:"settings"`        // of a Kafka broker, by their names there
}

// rules is what the settings say of consumer groups, of transactions, of who leads partitions, and of topics
// without settings of their own.
type rules struct {
	groups       group.Config
	transactions txn.Config
	balance      settings.Balance
	topics       settings.TopicDefaults
	rates        settings.ReplicationRates
	principals   *sasl.Mapping
}

func (c *Settings) rules() (r rules, err error) {
	err = c.Settings.Each("kafka", func(name, value string) (err error) {
		switch {
		case name == sasl.MappingRules:
			r.principals, err = sasl.ParseMapping(value)
			return err
		case r.balance.Has(name):
			return r.balance.Set(name, value)
		case r.topics.Has(name):
			return r.topics.Set(name, value)
		case r.rates.Has(name):
			return r.rates.Set(name, value)
		case r.transactions.Has(name):
			return r.transactions.Set(name, value)
		case ownKeys[name] != "":
			return fmt.Errorf("setting %q is not accepted here; use the configuration key %s", name, ownKeys[name])
		}
		err = r.groups.Set(name, value)
		if errors.Is(err, group.ErrUnknownSetting) {
			return protocol.UnknownSetting(name, r.names(), "docs/kafka/COMPATIBILITY.md")
		}
		return err
	})
	if err == nil {
		err = r.groups.Check()
	}
	return r, err
}

// names returns the names of all broker settings that a node recognizes.
func (r *rules) names() []string {
	names := slices.Concat(r.balance.Names(), r.topics.Names(), r.rates.Names(), []string{sasl.MappingRules})
	for _, m := range []map[string]string{r.groups.Shown(), r.transactions.Shown(), ownKeys} {
		names = slices.AppendSeq(names, maps.Keys(m))
	}
	return names
}

// ownKeys are settings of a Kafka broker that are not among the others.
var ownKeys = map[string]string{settings.Partitions: "kafka.partitions", settings.Copies: "kafka.replicas",
	settings.MinInSync: "kafka.min-in-sync", settings.AutoCreate: "kafka.auto-create", settings.RemoteStorageSystem: "tier.url"}

// Return tells how long a partition's preferred leader must have been in sync until it leads again.
func (c *Settings) Return() func(stream string) core.Time {
	r, _ := c.rules() // checked when the node started
	return r.balance.TimeFor
}

// Flags lets f change c.
func (c *Settings) Flags(f *pflag.FlagSet) {
	f.StringVar(&c.Listen, "kafka", c.Listen, "listen address (host:port) for Kafka clients, or off")
	f.StringVar(&c.ListenTLS, "kafka-tls", c.ListenTLS,
		"listen address (host:port) for Kafka over TLS (conventionally port 9093), or off")
	f.IntVar(&c.LoginMaxMs, "kafka-login-max-ms", c.LoginMaxMs,
		"time in milliseconds after which a Kafka client must reauthenticate (0 means never)")
	f.IntVar(&c.Copies, "kafka-replicas", c.Copies, "default replication factor for new topics; 0 follows the cluster's default")
	f.IntVar(&c.MinCopies, "kafka-min-replicas", c.MinCopies,
		"minimum replication factor for new topics; a lower requested factor is raised to it (0 follows the cluster's default, and 1 means no minimum)")
	f.IntVar(&c.MinInSync, "kafka-min-in-sync", c.MinInSync,
		"default minimum number of in-sync replicas (min.insync.replicas) for topics; 0 follows the cluster's default")
	f.IntVar(&c.Partitions, "kafka-partitions", c.Partitions,
		"default number of partitions for new topics")
	f.BoolVar(&c.AutoCreate, "kafka-auto-create", c.AutoCreate, "create topics automatically on first use")
	f.StringSliceVar(&c.More, "kafka-listeners", c.More,
		"additional Kafka listeners, for example OUTSIDE://0.0.0.0:29092; names that end in SSL use TLS")
	f.StringSliceVar(&c.Told, "kafka-advertised-listeners", c.Told,
		"advertised address per listener, for example PLAINTEXT://broker:9092; overrides --advertise "+
			"(the --kafka listener is named PLAINTEXT, --kafka-tls is named SSL)")
	f.Var(&c.Settings, "kafka-settings",
		"Kafka broker settings for groups, transactions and topic defaults, for example log.retention.hours=48")
	f.BoolVar(&c.NearestCopy, "kafka-nearest-replica", c.NearestCopy,
		"let consumers that set client.rack fetch from a replica in the same rack")
}
