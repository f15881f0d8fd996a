package configimport

import (
	"io/fs"
	"regexp"
	"slices"
	"strings"

	"trine/internal/util/textfile"
)

// bitnamiPrefix starts the variables that Bitnami's Kafka image copies to server.properties.
const bitnamiPrefix = "KAFKA_CFG_"

// Variables converts the environment variables of the official, Confluent and Bitnami images. root is the
// container's file system, which is searched for the configuration files that those images would load.
func Variables(environment []string, root fs.FS) *Result {
	converters := map[Broker]*converter{}
	for _, b := range Brokers {
		converters[b] = newConverter(Options{})
	}
	other := newConverter(Options{})
	for _, v := range slices.Sorted(slices.Values(environment)) {
		name, value, _ := strings.Cut(v, "=")
		broker, key := settingOf(name)
		l := &Line{Name: name, key: key, value: value}
		switch {
		case value == "" || serviceLink.MatchString(v):
		case other.imageVariable(l):
		case broker == Kafka:
			l.value = strings.TrimSpace(value)
			fallthrough
		case broker != "":
			converters[broker].add(l)
		}
	}
	converters[RabbitMQ].completeRabbitVariables()
	other.mountedFiles(root)
	all := other.result
	for _, b := range Brokers {
		c := converters[b]
		c.convert(b)
		all.Lines = append(all.Lines, c.result.Lines...)
		all.GuestClosed = all.GuestClosed || c.result.GuestClosed
	}
	kafka, rabbit := converters[Kafka], converters[RabbitMQ]
	// A RabbitMQ password closes the other protocols too, unless Kafka's variables ask for an open listener.
	kafkaIsOpen := kafka.byKey["listeners"] != nil || kafka.byKey["advertised.listeners"] != nil
	all.LoginRequired = all.LoginRequired || kafka.result.LoginRequired || rabbit.result.LoginRequired && !kafkaIsOpen
	if rabbit.result.LoginRequired && rabbit.value("default_user") == "guest" {
		all.GuestClosed = false // guest has its own password
	}
	return &all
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
	setDefault(c.byKey["ssl_options.certfile"], "listeners.ssl.default", "5671")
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

const importFile = "Trine does not read other brokers' configuration files; " +
	"convert the file with trine config import, and set TRINE_CONFIG to the result"

const enableEvents = "Trine has amq.rabbitmq.event only if you set event_exchange.enabled=true in TRINE_AMQP_SETTINGS"

const enablePlugins = "Trine serves MQTT and STOMP only if their listeners are set, " +
	"for example with TRINE_AMQP_MQTT_LISTEN=0.0.0.0:1883 or TRINE_AMQP_STOMP_LISTEN=0.0.0.0:61613"

// imageRules classify the variables that configure an image or its runtime rather than the broker.
var imageRules = []rule{
	{runtimeOptions, `.*(java\.security\.auth\.login|javax\.net\.ssl|-Dtls\.|-Drocketmq\.acl|aclEnable|` +
		`-rabbit(mq_\w+)? +\w*(auth|ssl|user|pass|definitions|listener|cluster_nodes|_config)).*`, Unresolved,
		"Trine ignores Java and Erlang options, and this variable configures authentication, TLS or clustering; " +
			"use Trine's settings instead, and create users with trine user create"},
	{runtimeOptions + `|KAFKA_(JMX|LOG4J|TOOLS_LOG4J)_\w+`, "", Skipped,
		"Trine does not run on Java or Erlang; to limit its memory, set TRINE_MEMORY_MAX"},
	{`RABBITMQ_((ADVANCED_)?CONFIG_FILES?|CONF_(ENV_)?FILE)|KAFKA_(CONF_FILE|MOUNTED_CONF_DIR)`, "", Unresolved, importFile},
	{`RABBITMQ_NODE_?NAME`, "", Skipped, "nodes are identified by TRINE_NODE, not by their host name"},
	{`RABBITMQ_ERL(ANG)?_COOKIE(_FILE)?`, "", Skipped, "nodes authenticate each other with TRINE_SECRET; generate it with trine secret new"},
	{`RABBITMQ_PLUGINS`, ".*((mqtt|stomp).*event_exchange|event_exchange.*(mqtt|stomp)).*", Warning, enablePlugins + "; " + enableEvents},
	{`RABBITMQ_PLUGINS`, ".*event_exchange.*", Warning, enableEvents},
	{`RABBITMQ_PLUGINS`, ".*(mqtt|stomp).*", Warning, enablePlugins},
	{`RABBITMQ_(COMMUNITY_)?PLUGINS`, "", Skipped, "Trine has no plugins; the HTTP API and streams are always available"},
	{`(KAFKA_(KRAFT_)?)?CLUSTER_ID`, "", Skipped, "Trine generates the cluster ID automatically"},
	{`(KAFKA|RABBITMQ)_(VERSION|HOME)`, "", Skipped, "applies only to the source broker's container image"},
}

const runtimeOptions = `JAVA_(OPT\w*|TOOL_OPTIONS)|JDK_JAVA_OPTIONS|EXTRA_ARGS|KAFKA_(\w+_)?OPTS|RABBITMQ_\w+_(ERL|START)_ARGS`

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

// mountPoints are the places where the other images expect configuration files.
var mountPoints = []string{
	"etc/rabbitmq/rabbitmq.conf", "etc/rabbitmq/*.config", "etc/rabbitmq/conf.d/*.conf",
	"bitnami/rabbitmq/conf/*.conf*", "opt/bitnami/rabbitmq/etc/rabbitmq/*.conf*",
	"mnt/shared/config/server.properties", "etc/kafka/server.properties", "etc/kafka/docker/server.properties",
	"opt/kafka/config/server.properties", "bitnami/kafka/config/server.properties", "bitnami/kafka/config/*jaas.conf",
	"opt/bitnami/kafka/config/server.properties", "opt/bitnami/kafka/config/*jaas.conf",
	"home/rocketmq/rocketmq-*/conf/broker.conf", "home/rocketmq/rocketmq-*/conf/plain_acl.yml",
}

// mountedFiles reports the configuration files that were mounted for another image.
func (c *converter) mountedFiles(root fs.FS) {
	const pluginsFile = "etc/rabbitmq/enabled_plugins"
	if f, err := root.Open(pluginsFile); err == nil {
		defer f.Close()
		text, _ := textfile.ReadAll(f, pluginsFile, textfile.SmallMax) // it only causes a warning
		enabled := parseEnabledPlugins(text)
		if enabled["event_exchange"] {
			c.implied("rabbitmq_event_exchange").warn(enableEvents)
		}
		if enabled["mqtt"] || enabled["stomp"] {
			c.implied("/" + pluginsFile).warn(enablePlugins)
		}
	}
	for _, pattern := range mountPoints {
		names, _ := fs.Glob(root, pattern) // the patterns are valid
		for _, name := range names {
			c.implied("/" + name).fail(importFile)
			c.requireLogin()
		}
	}
}
