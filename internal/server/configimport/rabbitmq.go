package configimport

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"trine/internal/protocol"
	"trine/internal/protocol/rabbitmq/setup"
)

func (c *converter) convertRabbitMQ() {
	c.rabbitListeners("listeners.tcp", "amqp.listen")
	c.rabbitListeners("listeners.ssl", "amqp.listen-tls")
	c.warnLoopback("listeners.tcp", "amqp.listen")
	c.rabbitStreams()
	c.rabbitPlugins()
	c.rabbitEventExchange()
	c.rabbitMessageTimestamp()
	c.rabbitProxyProtocol()
	c.rabbitHTTP()
	c.rabbitTLS()
	c.rabbitDefinitions()
	c.rabbitUsers()
	c.rabbitOAuth()
	c.rabbitAuthBackends()
	c.rabbitMemory()
	c.rabbitLogLevel()
	c.passThrough("amqp", func(b protocol.Borrowed) error {
		s := setup.Protocol.Settings(anyAddress).(*setup.Settings)
		s.Settings = maps.Clone(b)
		if c.assigned[`amqp.settings."stomp.default_user"`] != "" { // stomp.implicit_connect requires a user
			s.Settings["stomp.default_user"], s.Settings["stomp.default_pass"] = "user", "password"
		}
		return s.Check(&protocol.Node{})
	})
	for _, l := range c.takeAll(`cluster_formation\.(peer_discovery_backend|classic_config\.nodes\..*|dns\.hostname)|` +
		`cluster\.node\.name`) {
		l.failMembership("Trine does not support peer discovery")
	}
	c.classify(slices.Concat(pluginRules, rabbitRules), unchanged)
}

// rabbitProxyProtocol asks for the addresses of the load balancers, which RabbitMQ's configuration does not contain.
func (c *converter) rabbitProxyProtocol() {
	for _, l := range c.takeAll(`((web_)?(mqtt|stomp)\.|stream\.)?proxy_protocol`) {
		if strings.EqualFold(l.value, "false") {
			l.note(Skipped, sameBehavior)
			continue
		}
		l.fail("Trine accepts the PROXY protocol only from trusted addresses; list your load balancers in proxy-protocol-from, " +
			"and enable the header for all ports that they forward, including HTTP").Instead = "proxy-protocol-from"
	}
}

var rabbitRules = []rule{
	{`cluster_formation\..*|cluster\.(rebalance|partition).*`, "", Skipped, "cluster membership is defined by the peers setting"},
	{`cluster_partition_handling(\..*)?`, "", Skipped,
		"Trine handles network partitions automatically: a node in the minority rejects writes that could be lost"},
	{`cluster_name`, "", Warning, "set the cluster name with the HTTP API: PUT /api/cluster-name"},
	{`disk_free_limit\..*`, "", Warning, "Trine chooses its own disk reserve, and rejects messages when free space falls below it"},
	{`log\.(exchange|syslog|journald)`, "false", Skipped, sameBehavior},
	{`log\.(exchange|syslog|journald)`, "", Warning, "Trine logs only to standard error"},
	{`log\..*`, "", Skipped, "Trine logs to standard error"},
	{`amqp(10)?_client\..*|shovel\..*|federation\..*`, "", Warning, "Trine configures shovels and federation only with runtime parameters"},
	{`num_acceptors\..*|ssl_handshake_timeout|management\.sample_retention_policies\..*|` +
		`quorum_queue\.(.*checksums|wal_.*|segment_.*)|definitions\.hashing\..*|` +
		`(management|prometheus)\.(ssl|tcp)\.(backlog|compress|max_.*|.*_timeout)|(secure|update)\.password`, "", Skipped,
		"applies only to RabbitMQ's internals"},
	{`definitions\.skip_if_unchanged`, "true", Skipped, sameBehavior},
	{`definitions\.skip_if_unchanged`, "", Warning, "Trine imports the definitions file only when it has changed"},
	{`management\.oauth_.*|ldap\..+|enable\.ldap`, "false|no", Skipped, sameBehavior},
	{`management\.oauth_.*`, "", Warning, "ignored, because auth_backends does not include oauth2"},
	{`ldap\..+|enable\.ldap`, "", Unresolved,
		"Trine does not convert this image's LDAP variables; set auth_backends and auth_ldap.* as docs/security/LDAP.md describes"},
	{`definitions\.import_backend`, "local_filesystem|local|rabbit_definitions_import_local_filesystem", Skipped, sameBehavior},
	{`password_hashing_module`, "rabbit_password_hashing_sha256", Skipped, sameBehavior},
	{`default_permissions\..*`, `\.\*`, Skipped, sameBehavior},
	{`default_(user_tags|permissions)\..*`, "", Unresolved,
		"the initial user is an administrator with all permissions; create a restricted user with trine user create"},
	{`default_users\..*`, "", Unresolved, createUsers},
	{`default_policies\..*`, "", Unresolved, "Trine applies no default policies; create them with trine policy set or the HTTP API"},
	{`management\.(disable_basic_auth|restrictions\..*)|prometheus\.authentication\.enabled|` +
		`ssl_allow_poodle_attack`, "false", Skipped, sameBehavior},
	{`management\.disable_basic_auth`, "", Unresolved, "set oauth.disable-basic-auth, which requires oauth.issuer"},
	{`management\.allow\.web\.access`, "true|yes", Skipped, sameBehavior},
	{`management\.allow\.web\.access`, "", Unresolved, "to restrict a user to localhost, list it in amqp.loopback-users"},
	{`reverse_dns_lookups`, "false", Skipped, sameBehavior},
	{`total_memory_available_override_value`, "", Warning, "Trine detects the memory of its host or container; set the limit in memory-max"},
	{`default_limits\..*`, "", Warning, "Trine applies no default limits; set them for each virtual host with trine limit set"},
	{`background_gc_.*|cluster_keepalive_interval|collect_statistics(_interval)?|distribution\..*|net_ticktime|metadata_store\..*|` +
		`classic_queue\.default_version|queue_index_.*|msg_store_.*|mnesia_.*|raft\..*|quorum_queue\.(commands_soft_limit|compress_.*|.*_size)|` +
		`(\w+\.)?(tcp_listen_options|num_acceptors)\..*|socket_writer\..*|stream\.replication\..*|vm_memory_calculation_strategy|` +
		`vm_memory_high_watermark_paging_ratio|memory_monitor_interval|management\.rates_mode|delegate_count|hipe_compile`, "", Skipped, tuning},
}

// rabbitListeners converts a group of listeners. Trine has one listener for each group.
func (c *converter) rabbitListeners(group, key string) {
	lines := c.takeAll(group + `\..+`)
	if l := c.take(group); l != nil && c.choice(group, "none") != "" {
		c.setString(l, key, "off")
		for _, l := range lines {
			l.note(Skipped, "overridden by "+group)
		}
		return
	}
	for _, l := range lines {
		host, port := splitListener(l.value)
		if c.assigned[key] != "" {
			l.warn("this listener was ignored, because Trine supports only one address in " + key)
		} else {
			c.setAddress(l, key, host, port)
		}
	}
}

// splitListener splits PORT or HOST:PORT. An IPv6 address has no brackets here.
func splitListener(value string) (host, port string) {
	if i := strings.LastIndex(value, ":"); i >= 0 {
		return value[:i], value[i+1:]
	}
	return "", value
}

// rabbitStreams converts the listeners of the stream plugin.
func (c *converter) rabbitStreams() {
	c.rabbitListeners("stream.listeners.tcp", "amqp.stream-listen")
	c.rabbitListeners("stream.listeners.ssl", "amqp.stream-listen-tls")
	c.copyString("stream.advertised_host", "amqp.stream-advertised-host")
	c.copyInt("stream.advertised_port", "amqp.stream-advertised-port")
	c.copyString("stream.advertised_tls_host", "amqp.stream-advertised-tls-host")
	c.copyInt("stream.advertised_tls_port", "amqp.stream-advertised-tls-port")
}

// rabbitHTTP converts the listeners of the management and Prometheus plugins.
func (c *converter) rabbitHTTP() {
	c.copyString("management.path_prefix", "http.path-prefix")
	legacy := "http.listen"
	if c.choice("management.listener.ssl", "true", "false") == "true" {
		legacy = "http.listen-tls"
	}
	if l := c.byKey["management.listener.ssl"]; legacy != "http.listen" && c.byKey["management.listener.port"] == nil {
		c.setAddress(l, legacy, c.use("management.listener.ip"), "15672")
	}
	c.rabbitListeners("management.listeners.tcp", "http.listen")
	c.rabbitListeners("management.listeners.ssl", "http.listen-tls")
	c.pluginListener("management.tcp", "http.listen", "15672")
	c.pluginListener("management.listener", legacy, "15672")
	c.pluginListener("management.ssl", "http.listen-tls", "15671")
	plain := c.assigned["http.listen"]
	switch onlyTLS := plain == "" && c.assigned["http.listen-tls"] != ""; {
	case onlyTLS && !c.inImage():
		c.setString(c.implied("the management API is served only over TLS"), "http.listen", "off")
	case onlyTLS && c.mounted: // the image's health check needs this listener
		c.setString(c.implied("other hosts can use the management API only over TLS"), "http.listen", "localhost:15672")
	case c.mounted && plain != "" && !strings.HasSuffix(plain, `:15672"`):
		c.implied("management.tcp.port").warn("the image's health check and trine commands use port 15672 unless you set TRINE_HTTP")
	}
	if c.value("prometheus.tcp.listener") == "none" {
		c.setString(c.take("prometheus.tcp.listener"), "http.metrics", "off")
	}
	if l := c.byKey["prometheus.authentication.enabled"]; l != nil && l.value != "false" {
		c.take(l.key).fail("Trine's metrics port has no authentication and remains disabled; scrape the management port instead")
		c.setString(l, "http.metrics", "off")
	}
	if c.assigned["http.metrics"] != "" {
		c.skipAll(`prometheus\.(tcp\.(ip|port)|listeners\.tcp\..+)`, "the metrics port is disabled")
	} else {
		c.rabbitListeners("prometheus.listeners.tcp", "http.metrics")
		c.pluginListener("prometheus.tcp", "http.metrics", "15692")
	}
	for _, l := range c.takeAll(`prometheus\.(listeners\.)?ssl\..*`) {
		l.fail("Trine's metrics port does not support TLS; scrape the address set in http.listen-tls instead")
	}
}

// pluginListener converts the settings PREFIX.ip and PREFIX.port.
func (c *converter) pluginListener(prefix, key, defaultPort string) {
	if l := cmp.Or(c.byKey[prefix+".port"], c.byKey[prefix+".ip"]); l != nil {
		c.setAddress(l, key, c.use(prefix+".ip"), cmp.Or(c.use(prefix+".port"), defaultPort))
	}
}

// DefinitionsKey is Trine's setting for RabbitMQ's definitions file.
const DefinitionsKey = "amqp.definitions"

// rabbitDefinitions converts the settings that load definitions at startup. RabbitMQ then creates no default user.
func (c *converter) rabbitDefinitions() {
	c.result.GuestClosed = c.byKey["definitions.https.url"] != nil
	for _, l := range c.takeAll(`(management\.)?load_definitions|definitions\.local\.path`) {
		c.setString(l, DefinitionsKey, l.value)
		users, err := setup.DefinedUsers(c.path(l.value))
		c.definedUsers, c.definitionsUnread = users, err != nil
		// The setting of the management plugin does not prevent the default user.
		hasGuest := slices.Contains(users, "guest") || err == nil && len(users) == 0 && l.key == "management.load_definitions"
		officialImage := c.inImage() && l.Place != ""
		c.result.GuestClosed = c.result.GuestClosed || !(officialImage && hasGuest)
	}
}

// rabbitUsers converts the settings that decide which users exist at first, and where they may log in from.
func (c *converter) rabbitUsers() {
	for _, l := range c.result.Lines {
		if l.key == "default_user_tags.administrator" && l.value == "true" && !l.handled {
			c.skipAll(`default_user_tags\..*`, "the initial user is an administrator")
		}
		if strings.HasPrefix(l.key, "auth_backends.") && !strings.HasSuffix(l.value, "internal") {
			c.result.GuestClosed = true
		}
	}
	c.rabbitLoopbackUsers()
	user, password := c.take("default_user"), c.take("default_pass")
	name, secret := cmp.Or(c.value("default_user"), "guest"), c.value("default_pass")
	isDefault := name == "guest" && (password == nil || secret == "guest")
	c.result.LoginRequired = !c.inImage() || c.result.GuestClosed || password != nil && !isDefault
	switch {
	case c.inImage(): // the values go to the running node and to no file
		c.copyString("default_user", `amqp.settings."default_user"`)
		c.copyString("default_pass", `amqp.settings."default_pass"`)
		c.copyString("default_pass_file", "amqp.default-pass-file")
		c.result.LoginRequired = c.result.LoginRequired || c.byKey["default_pass_file"] != nil
	case c.assigned[DefinitionsKey] != "" || isDefault:
		for _, l := range slices.DeleteFunc([]*Line{user, password}, func(l *Line) bool { return l == nil }) {
			l.note(Skipped, "not needed, because this is the default guest account or the users come from a definitions file")
		}
	case password == nil:
		c.firstAdministrator(user, name, "")
		user.warn("default_pass is not set; the user's password is taken from the password file instead of defaulting to guest")
	case placeholder.MatchString(secret) || strings.HasPrefix(secret, "encrypted:"):
		c.use("default_user")
		c.firstAdministrator(password, name, "")
		password.warn("default_pass is encrypted or refers to an external value; the user's password is taken from the password file")
	default:
		c.use("default_user")
		c.firstAdministrator(password, name, secret)
	}
}

// rabbitLoopbackUsers converts the list of users that may only log in from the broker's machine. The user guest
// stays in the list unless the source removes it explicitly and can have the default user.
func (c *converter) rabbitLoopbackUsers() {
	lines := c.takeAll(`loopback_users(\..+)?`)
	if len(lines) == 0 {
		return
	}
	var users []string
	guestIsRemote := c.choice("loopback_users", "none") != ""
	if !guestIsRemote {
		for _, l := range lines {
			user := strings.ReplaceAll(strings.TrimPrefix(l.key, "loopback_users."), `\.`, ".")
			if local := c.choice(l.key, "true", "false") != "false"; user == "guest" {
				guestIsRemote = !local
			} else if local {
				users = append(users, user)
			}
		}
	}
	last := lines[len(lines)-1]
	switch {
	case guestIsRemote && c.result.GuestClosed:
		if len(c.definedUsers) == 0 || slices.Contains(c.definedUsers, "guest") {
			last.warn("guest may log in only from localhost; to allow remote logins, remove guest from amqp.loopback-users")
		}
		fallthrough
	case !guestIsRemote:
		users = append(users, "guest")
	case c.value("default_user") == "" && c.value("default_pass") == "" && len(c.definedUsers) == 0:
		last.warn("as in the source broker, guest may log in from other hosts with the password guest")
	}
	c.setList(last, "amqp.loopback-users", users...)
}

// rabbitMemory converts the memory watermark. As in RabbitMQ, an absolute limit overrides a relative one.
func (c *converter) rabbitMemory() {
	for _, l := range c.takeAll(`vm_memory_high_watermark[._]absolute`) {
		if strings.HasSuffix(l.value, "i") { // Ki, Mi, Gi and Ti, as in Kubernetes
			c.setString(l, "memory-max", l.value+"B")
		} else {
			c.setString(l, "memory-max", l.value)
		}
	}
	for _, l := range c.takeAll(`vm_memory_high_watermark[._]relative`) {
		switch share, err := strconv.ParseFloat(l.value, 64); {
		case c.assigned["memory-max"] != "":
			l.note(Skipped, "overridden by vm_memory_high_watermark.absolute")
		case err != nil || !(share > 0 && share <= 1):
			l.warn("invalid value: expected a number between 0 and 1")
		default:
			c.setString(l, "memory-max", strconv.FormatFloat(math.Round(share*1e4)/100, 'f', -1, 64)+"%")
		}
	}
}

func (c *converter) rabbitLogLevel() {
	levels := map[string]string{"debug": "debug", "info": "info", "notice": "info", "warning": "warn", "error": "error",
		"critical": "error", "alert": "error", "emergency": "error", "none": "error"}
	for _, l := range c.takeAll(`log\.((console|file)\.)?level`) {
		if level := levels[l.value]; level != "" {
			c.setString(l, "log-level", level)
		} else {
			l.warn("invalid value: expected a level such as debug, info, warning or error")
		}
	}
}
