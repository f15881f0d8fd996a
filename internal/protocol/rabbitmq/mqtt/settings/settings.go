package settings

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol"
	"trine/internal/protocol/rabbitmq/bytesize"
)

// MQTT holds the settings of the MQTT server. The zero value is not valid; start with Default.
type MQTT struct {
	// Anonymous says which clients may connect without credentials. They log in as AnonymousUser with
	// AnonymousPassword, so that user's permissions and --loopback-users apply too.
	//
	// RabbitMQ allows anonymous clients by default, and relies on guest being limited to loopback. Containers often
	// lift that limit, and enabling a listener would then admit everyone. So Trine's default is AnonymousLoopback,
	// and remote clients also require an explicit mqtt.allow_anonymous=true. Use AllowsAnonymous to decide.
	Anonymous         Anonymous
	AnonymousUser     string // empty after anonymous_login_user=none
	AnonymousPassword string

	VHost    string // for clients that neither their username nor a global parameter assigns to one
	Exchange string // the topic exchange of all publishes and subscriptions
	Prefetch int    // unacknowledged deliveries per connection, 1 to 65535

	// Sparkplug selects the routing key spBv1___0 for the namespace spBv1.0.
	Sparkplug bool

	MaxSessionExpiry uint32 // in seconds; NeverExpires for no limit
	DurableQueueType string // of persistent sessions: "quorum" or "classic"
	MailboxSoftLimit int    // QoS 0 messages that may wait for a slow subscriber; 0 for no limit
	TopicAliasMax    uint16 // 0 disables topic aliases

	MaxPacketUnauthenticated int // in bytes
	MaxPacketAuthenticated   int // in bytes

	// DisconnectOnUnauthorized closes the connection after a denied publish or subscription.
	DisconnectOnUnauthorized bool

	// CertLogin takes the username from the client's certificate, as --login-from specifies.
	CertLogin bool
	// CertClientIDFrom is the certificate field that the client ID must equal: DistinguishedName, AlternativeName,
	// or empty for no check.
	CertClientIDFrom string
	CertSANType      string // for AlternativeName: "dns", "ip", "email" or "uri"
	CertSANIndex     int    // among the names of that type, from 0

	// The limits of each virtual host's retained messages. They are math.MaxInt64 for no limit.
	RetainedMaxMessages int64
	RetainedMaxBytes    int64
}

// Anonymous is a value of mqtt.allow_anonymous.
type Anonymous uint8

// The values of MQTT.Anonymous.
const (
	AnonymousLoopback Anonymous = iota // not set
	AnonymousAllowed                   // true
	AnonymousDenied                    // false
)

// The values of MQTT.CertClientIDFrom.
const (
	DistinguishedName = "distinguished_name"
	AlternativeName   = "subject_alternative_name"
)

// NeverExpires is MQTT's session expiry interval for a session that does not expire.
const NeverExpires = math.MaxUint32

// Default returns RabbitMQ's defaults, except that sessions are replicated and have no maximum expiry, and that anonymous
// clients must be local.
func Default() MQTT {
	return MQTT{AnonymousUser: "guest", AnonymousPassword: "guest", VHost: "/", Exchange: "amq.topic", Prefetch: 10,
		MaxSessionExpiry: NeverExpires, DurableQueueType: "quorum", MailboxSoftLimit: 200, TopicAliasMax: 16,
		MaxPacketUnauthenticated: 64 << 10, MaxPacketAuthenticated: 16 << 20, DisconnectOnUnauthorized: true,
		CertSANType: "dns", RetainedMaxMessages: 100_000, RetainedMaxBytes: 1 << 30}
}

// AllowsAnonymous reports whether a client without credentials may try to log in as AnonymousUser.
func (m *MQTT) AllowsAnonymous(loopback bool) bool {
	return m.AnonymousUser != "" && (m.Anonymous == AnonymousAllowed || m.Anonymous == AnonymousLoopback && loopback)
}

// setting parses one key.
type setting struct {
	valid string // describes the valid values
	set   func(m *MQTT, v string) bool
}

const (
	unlimited  = "infinity"
	boolean    = "true or false"
	packetSize = "a number of bytes from 16 to 62914560" + bytesize.Units
)

var settings = map[string]setting{
	"mqtt.allow_anonymous": {boolean, func(m *MQTT, v string) bool {
		if m.Anonymous = AnonymousDenied; v == "true" {
			m.Anonymous = AnonymousAllowed
		}
		return v == "true" || v == "false"
	}},
	"anonymous_login_user": {"a username, or none", setAnonymousUser},
	"anonymous_login_pass": {"a non-empty password", setAnonymousPassword},
	"mqtt.default_user":    {"a username, or none", setAnonymousUser},
	"mqtt.default_pass":    {"a non-empty password", setAnonymousPassword},

	"mqtt.vhost":     {"a virtual host name", func(m *MQTT, v string) bool { return name(&m.VHost, v) }},
	"mqtt.exchange":  {"the name of a topic exchange", func(m *MQTT, v string) bool { return name(&m.Exchange, v) }},
	"mqtt.prefetch":  {"a number from 1 to 65535", func(m *MQTT, v string) bool { return number(&m.Prefetch, v, 1, 65535) }},
	"mqtt.sparkplug": {boolean, func(m *MQTT, v string) bool { return flag(&m.Sparkplug, v) }},
	"mqtt.max_session_expiry_interval_seconds": {"a number of seconds from 0 to 4294967295, or " + unlimited,
		func(m *MQTT, v string) bool { return limit(&m.MaxSessionExpiry, v, NeverExpires) }},
	"mqtt.durable_queue_type": {"quorum or classic", func(m *MQTT, v string) bool {
		return oneOf(&m.DurableQueueType, v, "quorum", "classic")
	}},
	"mqtt.mailbox_soft_limit": {"a number of messages, or 0 for no limit", func(m *MQTT, v string) bool {
		return number(&m.MailboxSoftLimit, v, 0, math.MaxInt32)
	}},
	"mqtt.topic_alias_maximum": {"a number from 0 to 65535", func(m *MQTT, v string) bool {
		return number(&m.TopicAliasMax, v, 0, math.MaxUint16)
	}},
	"mqtt.max_packet_size_unauthenticated": {packetSize, func(m *MQTT, v string) bool {
		return bytesize.Parse(&m.MaxPacketUnauthenticated, v, 16, core.MessageBytesMax)
	}},
	"mqtt.max_packet_size_authenticated": {packetSize, func(m *MQTT, v string) bool {
		return bytesize.Parse(&m.MaxPacketAuthenticated, v, 16, core.MessageBytesMax)
	}},
	"mqtt.disconnect_on_unauthorized": {boolean, func(m *MQTT, v string) bool { return flag(&m.DisconnectOnUnauthorized, v) }},

	"mqtt.ssl_cert_login": {boolean, func(m *MQTT, v string) bool { return flag(&m.CertLogin, v) }},
	"mqtt.ssl_cert_client_id_from": {DistinguishedName + " or " + AlternativeName, func(m *MQTT, v string) bool {
		return oneOf(&m.CertClientIDFrom, v, DistinguishedName, AlternativeName)
	}},
	"mqtt.ssl_cert_login_san_type": {"dns, ip, email or uri", func(m *MQTT, v string) bool {
		return oneOf(&m.CertSANType, v, "dns", "ip", "email", "uri")
	}},
	"mqtt.ssl_cert_login_san_index": {"a number from 0 to 65535", func(m *MQTT, v string) bool {
		return number(&m.CertSANIndex, v, 0, math.MaxUint16)
	}},

	"mqtt.retained_message_store.max_messages": {"a non-negative number or " + unlimited, func(m *MQTT, v string) bool {
		return limit(&m.RetainedMaxMessages, v, math.MaxInt64)
	}},
	"mqtt.retained_message_store.max_size_bytes": {unlimited + " or a number of bytes" + bytesize.Units, func(m *MQTT, v string) bool {
		m.RetainedMaxBytes = math.MaxInt64
		return v == unlimited || bytesize.Parse(&m.RetainedMaxBytes, v, 0, math.MaxInt64)
	}},
}

// unsupported explains why Trine lacks some of RabbitMQ's settings.
var unsupported = map[string]string{
	"mqtt.retained_message_store":                    "Trine always replicates retained messages",
	"mqtt.retained_message_store_dets_sync_interval": "Trine always replicates retained messages",
	"mqtt.subscription_ttl":                          "use mqtt.max_session_expiry_interval_seconds instead",
	"mqtt.max_connections":                           "use connection_max instead, which counts MQTT clients too",
}

// Names returns the names of all settings, sorted.
func Names() []string { return slices.Sorted(maps.Keys(settings)) }

// Set changes a setting by its name in rabbitmq.conf. The keys mqtt.default_user and mqtt.default_pass of RabbitMQ 3
// set the same fields as anonymous_login_user and anonymous_login_pass.
func (m *MQTT) Set(name, value string) error {
	if why, ok := unsupported[name]; ok {
		return fmt.Errorf("setting %q is not supported; %s", name, why)
	}
	s, ok := settings[name]
	if !ok {
		return protocol.UnknownSetting(name, Names(), "docs/rabbitmq/MQTT.md")
	}
	changed := *m
	if !s.set(&changed, strings.TrimSpace(value)) {
		return fmt.Errorf("invalid %s %q: must be %s", name, value, s.valid)
	}
	*m = changed
	return nil
}

func setAnonymousUser(m *MQTT, v string) bool {
	if m.AnonymousUser = v; v == "none" {
		m.AnonymousUser = ""
	}
	return v != ""
}

func setAnonymousPassword(m *MQTT, v string) bool {
	m.AnonymousPassword = v
	return v != ""
}

// name accepts what fits into a short string of AMQP 0-9-1.
func name(to *string, v string) bool {
	*to = v
	return v != "" && len(v) <= math.MaxUint8
}

func flag(to *bool, v string) bool {
	*to = v == "true"
	return v == "true" || v == "false"
}

func oneOf(to *string, v string, valid ...string) bool {
	*to = v
	return slices.Contains(valid, v)
}

type integer interface{ int | int64 | uint16 | uint32 }

func number[T integer](to *T, v string, low, high T) bool {
	n, err := strconv.ParseInt(v, 10, 64)
	*to = T(n)
	return err == nil && n >= int64(low) && n <= int64(high)
}

// limit parses a non-negative number, or infinity, which it stores as high.
func limit[T integer](to *T, v string, high T) bool {
	*to = high
	return v == unlimited || number(to, v, 0, high)
}
