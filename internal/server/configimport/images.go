package configimport

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// bitnamiPrefix starts the variables that Bitnami's Kafka image copies to server.properties.
const bitnamiPrefix = "KAFKA_CFG_"

// Container is what a node in Trine's image finds at startup.
type Container struct {
	Environment []string // as NAME=VALUE
	Root        string   // the root of its file system
	Ignore      []string // patterns of unresolved settings and of files that the operator accepts to leave out
}

// ReadContainer converts the environment variables of the official, Confluent and Bitnami images, and the files that
// are mounted for RabbitMQ's official image. Variables override files. Files for the other images are unresolved.
func ReadContainer(container Container) *Result {
	converters := map[Broker]*converter{}
	for _, b := range Brokers {
		converters[b] = newConverter(Options{})
	}
	kafka, rabbit, other := converters[Kafka], converters[RabbitMQ], newConverter(Options{})
	files := &mounts{Container: container, rabbit: rabbit, other: other, usedVariables: map[string]bool{}}
	files.read()
	for _, v := range slices.Sorted(slices.Values(container.Environment)) {
		name, value, _ := strings.Cut(v, "=")
		broker, key := settingOf(name)
		l := &Line{Name: name, key: key, value: value}
		switch {
		case value == "" || serviceLink.MatchString(v) || files.usedVariables[name]:
		case files.definitionsArgument(l):
		case other.imageVariable(l):
		case broker == Kafka:
			l.value = strings.TrimSpace(value)
			fallthrough
		case broker != "":
			converters[broker].add(l)
		}
	}
	rabbit.completeRabbitVariables()
	all := other.result
	for _, b := range Brokers {
		c := converters[b]
		c.convert(b)
		all.Lines = append(all.Lines, c.result.Lines...)
		all.GuestClosed = all.GuestClosed || c.result.GuestClosed
	}
	// A RabbitMQ password or configuration file closes the other protocols too, unless Kafka's variables ask for an open listener.
	kafkaIsOpen := kafka.byKey["listeners"] != nil || kafka.byKey["advertised.listeners"] != nil
	all.LoginRequired = all.LoginRequired || kafka.result.LoginRequired || (rabbit.result.LoginRequired || files.hasConf) && !kafkaIsOpen
	all.KafkaStaysOpen = !all.LoginRequired && (rabbit.result.LoginRequired || files.hasConf)
	if rabbit.result.LoginRequired && rabbit.value("default_user") == "guest" && (!files.hasConf || rabbit.hasOwnPassword()) {
		all.GuestClosed = false // guest has its own password
	}
	return &all
}

// hasOwnPassword reports whether the first user's password is not the default.
func (c *converter) hasOwnPassword() bool {
	return cmp.Or(c.value("default_pass"), "guest") != "guest" || c.byKey["default_pass_file"] != nil
}

// serviceLink matches the variables that Kubernetes and Docker set for a service named kafka, rabbitmq or similar.
var serviceLink = regexp.MustCompile(`^\w+(_SERVICE_(HOST|PORT\w*)=|_PORT_\d+_(TCP|UDP|SCTP)\w*=|_PORT=(tcp|udp|sctp)://)`)

// settingOf returns the broker that a variable belongs to and the name of the setting in that broker's file.
func settingOf(variable string) (Broker, string) {
	if rest, ok := strings.CutPrefix(variable, "RABBITMQ_"); ok {
		if key := rabbitVariables[rest]; key != "" {
			return RabbitMQ, key
		}
		return RabbitMQ, strings.ReplaceAll(strings.ToLower(rest), "_", ".")
	}
	switch variable {
	case "NAMESRV_ADDR":
		return RocketMQ, "namesrvAddr"
	case "KAFKA_TLS_CLIENT_AUTH":
		return Kafka, "ssl.client.auth"
	}
	if rest, ok := strings.CutPrefix(variable, "KAFKA_"); ok {
		return Kafka, strings.NewReplacer("___", "-", "__", "_", "_", ".").Replace(strings.ToLower(strings.TrimPrefix(rest, "CFG_")))
	}
	return "", ""
}

// rabbitVariables maps variables, without their prefix RABBITMQ_, to the keys of rabbitmq.conf.
var rabbitVariables = map[string]string{
	"DEFAULT_USER": "default_user", "USERNAME": "default_user",
	"DEFAULT_PASS": "default_pass", "PASSWORD": "default_pass",
	"DEFAULT_PASS_FILE": "default_pass_file", "PASSWORD_FILE": "default_pass_file",
	"DEFAULT_VHOST": "default_vhost", "VHOST": "default_vhost",
	"NODE_PORT": "listeners.tcp.default", "NODE_PORT_NUMBER": "listeners.tcp.default",
	"NODE_SSL_PORT_NUMBER":     "listeners.ssl.default",
	"MANAGEMENT_PORT_NUMBER":   "management.tcp.port",
	"MANAGEMENT_BIND_IP":       "management.tcp.ip",
	"VM_MEMORY_HIGH_WATERMARK": "vm_memory_high_watermark.relative",
	"SSL_CERTFILE":             "ssl_options.certfile", "SSL_CERT_FILE": "ssl_options.certfile",
	"SSL_KEYFILE": "ssl_options.keyfile", "SSL_KEY_FILE": "ssl_options.keyfile",
	"SSL_CACERTFILE": "ssl_options.cacertfile", "SSL_CACERT_FILE": "ssl_options.cacertfile",
	"SSL_VERIFY":               "ssl_options.verify",
	"SSL_FAIL_IF_NO_PEER_CERT": "ssl_options.fail_if_no_peer_cert",
}

// completeRabbitVariables applies the defaults and combinations that the images' start scripts apply.
func (c *converter) completeRabbitVariables() {
	setDefault := func(from *Line, key, value string) {
		if from != nil && c.byKey[key] == nil {
			c.add(&Line{Name: from.Name, key: key, value: value})
		}
	}
	for _, l := range []*Line{c.byKey["default_pass"], c.byKey["default_pass_file"]} {
		if l != nil && strings.HasPrefix(l.Name, "RABBITMQ_PASSWORD") {
			setDefault(l, "default_user", "user") // Bitnami's default
		}
		setDefault(l, "default_user", "guest")
	}
	if ip := c.byKey["node.ip.address"]; ip != nil {
		setDefault(ip, "listeners.tcp.default", "5672")
		l := c.byKey["listeners.tcp.default"]
		l.value = c.use(ip.key) + ":" + l.value
	}
	if l := c.byKey["ssl_options.certfile"]; l != nil && l.Place == "" {
		setDefault(l, "listeners.ssl.default", "5671")
	}
	const failIfNone = "ssl_options.fail_if_no_peer_cert"
	if l := c.byKey[failIfNone]; l != nil {
		l.value = strings.NewReplacer("yes", "true", "no", "false").Replace(strings.ToLower(l.value))
	}
	if load := c.take("load.definitions"); load != nil && affirmative.MatchString(load.value) {
		setDefault(load, "definitions.file", "/app/load_definition.json")
		setDefault(load, "load_definitions", c.use("definitions.file"))
		load.Status = Imported
	}
	c.skipAll(`definitions\.file`, "RABBITMQ_LOAD_DEFINITIONS is not set to yes")
}

var affirmative = whole(`(?i)yes|true|1`)

const enableEvents = "Trine has amq.rabbitmq.event only if you set event_exchange.enabled=true in TRINE_AMQP_SETTINGS"

const enablePlugins = "Trine serves MQTT and STOMP only if their listeners are set, " +
	"for example with TRINE_AMQP_MQTT_LISTEN=0.0.0.0:1883 or TRINE_AMQP_STOMP_LISTEN=0.0.0.0:61613"

// imageRules classify the variables that configure an image or its runtime rather than the broker.
var imageRules = []rule{
	{erlangOptions, `.*load_definitions.*`, Unresolved, "Trine does not support all these Erlang options; " +
		"set TRINE_AMQP_DEFINITIONS to the definitions file, and move the other options to rabbitmq.conf"},
	{runtimeOptions, `.*(java\.security\.auth\.login|javax\.net\.ssl|-Dtls\.|-Drocketmq\.acl|aclEnable|` +
		`-rabbit(mq_\w+)? +\w*(auth|ssl|user|pass|definitions|listener|cluster_nodes|_config)).*`, Unresolved,
		"Trine ignores Java and Erlang options, and this variable configures authentication, TLS or clustering; " +
			"use Trine's settings instead, and create users with trine user create"},
	{runtimeOptions + `|KAFKA_(JMX|LOG4J|TOOLS_LOG4J)_\w+`, "", Skipped,
		"Trine does not run on Java or Erlang; to limit its memory, set TRINE_MEMORY_MAX"},
	{`RABBITMQ_(ADVANCED_CONFIG_FILES?|CONF_(ENV_)?FILE)`, "", Unresolved, mountConf},
	{`KAFKA_(CONF_FILE|MOUNTED_CONF_DIR)`, "", Unresolved, importFile},
	{`RABBITMQ_NODE_?NAME`, "", Skipped, "nodes are identified by TRINE_NODE, not by their host name"},
	{`RABBITMQ_ERL(ANG)?_COOKIE(_FILE)?`, "", Skipped, "nodes authenticate each other with TRINE_SECRET; generate it with trine secret new"},
	{`RABBITMQ_PLUGINS`, ".*((mqtt|stomp).*event_exchange|event_exchange.*(mqtt|stomp)).*", Warning, enablePlugins + "; " + enableEvents},
	{`RABBITMQ_PLUGINS`, ".*event_exchange.*", Warning, enableEvents},
	{`RABBITMQ_PLUGINS`, ".*(mqtt|stomp).*", Warning, enablePlugins},
	{`RABBITMQ_(COMMUNITY_)?PLUGINS`, "", Skipped, "Trine has no plugins; the HTTP API and streams are always available"},
	{`(KAFKA_(KRAFT_)?)?CLUSTER_ID`, "", Skipped, "Trine generates the cluster ID automatically"},
	{`(KAFKA|RABBITMQ)_(VERSION|HOME)`, "", Skipped, "applies only to the source broker's container image"},
}

const runtimeOptions = `JAVA_(OPT\w*|TOOL_OPTIONS)|JDK_JAVA_OPTIONS|EXTRA_ARGS|KAFKA_(\w+_)?OPTS|` + erlangOptions

const erlangOptions = `RABBITMQ_\w+_(ERL|START)_ARGS`

// imageVariable records a variable that imageRules classify, and reports whether it is one.
func (c *converter) imageVariable(l *Line) bool {
	i := slices.IndexFunc(imageRules, func(r rule) bool { return r.matches(l.Name, l.value) })
	if i < 0 {
		return false
	}
	if c.implied(l.Name).note(imageRules[i].status, imageRules[i].why).Status == Unresolved {
		c.requireLogin()
	}
	return true
}
