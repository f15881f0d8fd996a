package configimport

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"trine/internal/util/textfile"
)

// Broker identifies the product that a setting belongs to.
type Broker string

// The supported brokers.
const (
	RabbitMQ Broker = "rabbitmq"
	Kafka    Broker = "kafka"
	RocketMQ Broker = "rocketmq"
)

// Brokers lists the supported brokers.
var Brokers = []Broker{RabbitMQ, Kafka, RocketMQ}

// Status is the result of converting one setting.
type Status int

// The results, in order of severity.
const (
	Skipped    Status = iota // Trine does not need the setting
	Imported                 // the setting has the same effect in Trine
	Warning                  // Trine behaves differently, but grants no more access and keeps no less data
	Unresolved               // the operator must act before a node may start
)

// Line is a setting of the source and the result of converting it.
type Line struct {
	Place  string // file and line number; empty for variables and for the broker's defaults
	Name   string // as the user wrote it
	Status Status
	Became []Setting
	Why    string // the cause and the remedy, or a remark; never contains a secret

	// Instead is the key of the Trine setting that replaces an unresolved or ignored setting, if there is one.
	Instead string
	// Membership reports that an unresolved setting only matters when the node first joins or forms a cluster.
	Membership bool
	// Default reports that the line is a default of the source, which Trine's configuration file overrides.
	Default bool

	key, value string // in the broker's terms
	handled    bool
}

// Setting is one of Trine's settings: a key and a value, both in TOML syntax.
type Setting struct{ Key, Value string }

// Options control the import of a file.
type Options struct {
	Broker       Broker   // empty: detect it
	Ignore       []string // patterns of unresolved settings that the operator accepts to leave out
	PasswordFile string   // where the caller stores Result.Password; empty: nowhere
}

// Result is a converted configuration.
type Result struct {
	Broker Broker
	Lines  []*Line

	// NeedsPassword reports that the configuration refers to Options.PasswordFile. Password is the first
	// administrator's password from the source; if it is empty, the caller must choose one.
	NeedsPassword bool
	Password      string
	Administrator string // the name of that user

	// LoginRequired reports that the variables describe a broker that serves no anonymous clients.
	// GuestClosed reports that this broker has no user guest with the default password.
	LoginRequired, GuestClosed bool
	// KafkaStaysOpen reports that the variables ask for a Kafka listener without authentication, although they
	// configure RabbitMQ's users.
	KafkaStaysOpen bool
}

// With returns the lines that have the given status.
func (r *Result) With(s Status) []*Line {
	return slices.DeleteFunc(slices.Clone(r.Lines), func(l *Line) bool { return l.Status != s })
}

// readSettings returns the text of a configuration file, or an error if its format cannot be converted.
func readSettings(name string) (string, error) {
	b, err := textfile.ReadUnchecked(name, textfile.SmallMax)
	if err != nil {
		return "", err
	}
	text := strings.ReplaceAll(string(b), "\u00a0", " ") // text pasted from a web page
	for _, f := range otherFormats {
		if f.content.MatchString(text) {
			return "", fmt.Errorf("cannot import %s: %s", name, f.why)
		}
	}
	return text, nil
}

// ReadFile converts a configuration file, and the files that its broker would load with it.
func ReadFile(name string, o Options) (*Result, error) {
	text, err := readSettings(name)
	if err != nil {
		return nil, err
	}
	broker := o.Broker
	if broker == "" {
		broker = detect(name, text)
	}
	c := newConverter(o)
	c.file, c.result.Broker = name, broker
	switch broker {
	case RabbitMQ:
		err = c.loadRabbitMQ(name, text)
	case Kafka, RocketMQ:
		err = c.parseProperties(name, text)
	case "":
		err = fmt.Errorf("cannot detect which broker %s belongs to: specify the broker with --from (%s)", name, brokerNames)
	default:
		err = fmt.Errorf("unknown broker %q: specify the broker with --from (%s)", broker, brokerNames)
	}
	if err != nil {
		return nil, err
	}
	if len(c.result.Lines) == 0 && o.Broker == "" {
		return nil, errors.New(name + " has no settings")
	}
	c.convert(broker)
	c.closeAccess()
	for _, l := range c.result.With(Unresolved) {
		if l.Matches(o.Ignore) {
			l.Status, l.Why = Warning, "ignored (--ignore): "+l.Why
		}
	}
	return &c.result, nil
}

const brokerNames = "rabbitmq, kafka or rocketmq"

// Matches reports whether one of the patterns matches the line's name. In a pattern, * matches any characters.
func (l *Line) Matches(patterns []string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool {
		return whole(strings.ReplaceAll(regexp.QuoteMeta(p), `\*`, ".*")).MatchString(l.Name)
	})
}

// otherFormats recognizes files that configure access but cannot be converted. Most of them are valid Java
// properties, and would otherwise give an empty configuration.
var otherFormats = []struct {
	content *regexp.Regexp
	why     string
}{
	{regexp.MustCompile(`\A(\s*%.*\n)*\s*\[\s*(%.*\s*)*[{\]]`), "the file contains Erlang terms (advanced.config or rabbitmq.config); " +
		"rewrite its settings in the format of rabbitmq.conf and import that file"},
	{regexp.MustCompile(`(?m)^\s*\w+\s*\{\s*[\w.]+LoginModule\s`), "this is a JAAS file; " + createUsers},
	{regexp.MustCompile(`(?m)^(accounts|globalWhiteRemoteAddresses|accessKey):`), "this is a RocketMQ ACL file; " + createUsers},
	{regexp.MustCompile(`\A\s*\{\s*["}]`), "this is a JSON file; load RabbitMQ definitions with trine serve --definitions, " +
		"and configure RocketMQ's proxy with the rocketmq.grpc, tls and anonymous-from settings"},
	{regexp.MustCompile(`(?m)^(listener +\d+|(allow_anonymous|persistence) +(true|false)|(password_file|acl_file|log_dest|include_dir) +[^=\s])`),
		"this is a Mosquitto file; set the listeners with amqp.mqtt-listen as docs/rabbitmq/MQTT.md describes, " +
			"and create the users with trine user create"},
	{regexp.MustCompile(`(?m)^(apiVersion|services):`), "this is a Kubernetes or Compose file; " +
		"import the broker's configuration file, or pass the environment variables to Trine's image"},
}

// signatures match the setting names and the file names that are typical of each broker.
var signatures = map[Broker]struct{ setting, file *regexp.Regexp }{
	RabbitMQ: {regexp.MustCompile(`^([a-z0-9]+_[a-z0-9_]+|listeners\.|heartbeat$|include$|log\.(console|file|level)|` +
		`(management|prometheus|definitions|mqtt|stomp|stream|raft|distribution|product)\.)`), regexp.MustCompile(`rabbit`)},
	Kafka: {regexp.MustCompile(`^((broker|node)\.(id|rack)$|listeners$|log\.(dirs?$|retention|segment|clean|flush|roll)|` +
		`(advertised|num|offsets|zookeeper|controller|process|listener|sasl|ssl|super|authorizer|default|min|auto|group|` +
		`transaction|socket|replica|message|inter|delete|compression|connections|unclean|max)\.)`),
		regexp.MustCompile(`kafka|server\.properties`)},
	RocketMQ: {regexp.MustCompile(`^([a-z]+([A-Z][a-zA-Z0-9]*)+$|tls\.)`), regexp.MustCompile(`rocket|namesrv|broker.*\.conf`)},
}

var firstWord = regexp.MustCompile(`(?m)^[ \t]*([\w.-]+)`)

// detect returns the broker that most of the settings belong to, or "". The file name breaks ties.
func detect(name, text string) (best Broker) {
	words, highest := firstWord.FindAllStringSubmatch(text, -1), 0
	for _, b := range Brokers {
		score := 0
		if signatures[b].file.MatchString(strings.ToLower(filepath.Base(name))) {
			score = 1
		}
		for _, w := range words {
			if signatures[b].setting.MatchString(w[1]) {
				score += 2
			}
		}
		if score > highest {
			best, highest = b, score
		}
	}
	return best
}
