package model

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"trine/internal/core"
	"trine/internal/protocol"
	"trine/internal/protocol/rabbitmq/bytesize"
	"trine/internal/protocol/rabbitmq/wire"
)

// Upper limits of settings.
const (
	messageBytesMax = core.MessageBytesMax
	frameBytesMax   = 1 << 20
)

// unlimited is RabbitMQ's value for no limit.
const unlimited = "infinity"

// setting applies one of RabbitMQ's settings to Options.
type setting struct {
	valid string // describes the valid values
	set   func(o *Options, v string) bool
}

// settings are the supported settings, by their names in rabbitmq.conf.
var settings = map[string]setting{
	"heartbeat": {"a number of seconds from 0 (disabled) to 65535", func(o *Options, v string) bool {
		return number(&o.Heartbeat, v, 0, 65535) && orNone(&o.Heartbeat)
	}},
	"channel_max": {"a number from 0 (no limit) to 65535", func(o *Options, v string) bool {
		ok := number(&o.ChannelMax, v, 0, 65535)
		if o.ChannelMax == 0 {
			o.ChannelMax = 65535
		}
		return ok
	}},
	"session_max_per_connection": {"a number from 1 to 65535", func(o *Options, v string) bool {
		return number(&o.SessionMax, v, 1, 65535)
	}},
	"link_max_per_session": {"a number from 1 to 4294967295", func(o *Options, v string) bool {
		return number(&o.LinkMax, v, 1, 1<<32-1)
	}},
	"frame_max": {"a size in bytes from 4096 to 1048576" + bytesize.Units, func(o *Options, v string) bool {
		return bytesize.Parse(&o.FrameMax, v, wire.FrameMin, frameBytesMax)
	}},
	"stream.heartbeat": {"a number of seconds from 0 (disabled) to 65535", func(o *Options, v string) bool {
		return number(&o.StreamHeartbeat, v, 0, 65535) && orNone(&o.StreamHeartbeat)
	}},
	"stream.frame_max": {"a size in bytes from 8192 to 63963136" + bytesize.Units, func(o *Options, v string) bool {
		return bytesize.Parse(&o.StreamFrameMax, v, 8192, messageBytesMax+frameBytesMax) // the largest message must fit
	}},
	"max_message_size": {"a size in bytes from 1 to 62914560" + bytesize.Units, func(o *Options, v string) bool {
		return bytesize.Parse(&o.MessageMax, v, 1, messageBytesMax)
	}},
	"consumer_timeout": {"a positive number of milliseconds, or undefined for no timeout", func(o *Options, v string) bool {
		if o.AckTimeout = -1; v == "undefined" {
			return true
		}
		ms := 0
		ok := number(&ms, v, 1, 1<<40)
		o.AckTimeout = core.Time(ms) * core.Millisecond
		return ok
	}},
	"quorum_queue.nack_counts_as_failure": {"true or false", func(o *Options, v string) bool {
		o.Quorum.NackIsNotFailure = v == "false"
		return v == "true" || v == "false"
	}},
	"quorum_queue.consumer_timeout_action": {"close_channel or cancel_consumer", func(o *Options, v string) bool {
		o.Quorum.CancelOnTimeout = v == "cancel_consumer"
		return v == "close_channel" || v == "cancel_consumer"
	}},
	"quorum_queue.initial_cluster_size": {"a number from 1 to 7", func(o *Options, v string) bool {
		return number(&o.QuorumSize, v, 1, 7)
	}},
	"quorum_queue.property_equivalence.relaxed_checks_on_redeclaration": {"true or false", func(o *Options, v string) bool {
		o.RelaxedRedeclaration = v == "true"
		return v == "true" || v == "false"
	}},
	TimestampSetting: {"true or false", func(o *Options, v string) bool {
		o.Timestamps.Enabled, o.Timestamps.Overwrite = true, v == "true"
		return v == "true" || v == "false"
	}},
	"event_exchange.enabled": {"true or false", func(o *Options, v string) bool {
		o.Events.Enabled = v == "true"
		return v == "true" || v == "false"
	}},
	"event_exchange.vhost": {"a virtual host name", func(o *Options, v string) bool { o.Events.VHost = v; return v != "" }},
	"handshake_timeout": {"a positive number of milliseconds", func(o *Options, v string) bool {
		ms := 0
		ok := number(&ms, v, 1, 1<<31)
		o.Handshake = time.Duration(ms) * time.Millisecond
		return ok
	}},
	"connection_max": {"a non-negative number or " + unlimited, func(o *Options, v string) bool {
		if o.ConnsMax = 0; v == unlimited {
			return true
		}
		return number(&o.ConnsMax, v, 0, 1<<31) && orNone(&o.ConnsMax)
	}},
	"default_queue_type": {"classic, quorum or stream", func(o *Options, v string) bool {
		o.QueueType = v
		return slices.Contains(QueueTypes[:], v)
	}},
	"default_user":  {"a username", func(o *Options, v string) bool { o.First.Name = v; return v != "" }},
	"default_pass":  {"a non-empty password", func(o *Options, v string) bool { o.First.Password = v; return v != "" }},
	"default_vhost": {"a virtual host name", func(o *Options, v string) bool { o.First.VHost = v; return v != "" }},
	"queue_leader_locator": {"client-local or balanced", func(o *Options, v string) bool {
		o.Locator = v
		return v == "client-local" || v == "balanced"
	}},
}

// aliases are other names of settings.
var aliases = map[string]string{"max_channels_per_connection": "channel_max", "max_connections": "connection_max"}

// flags maps unsupported settings to the flags that replace them.
var flags = map[string]string{"listeners": "--amqp and --amqps", "loopback_users": "--loopback-users",
	"load_definitions": "--definitions", "definitions": "--definitions", "ssl_options": "--tls-cert, --tls-key and " +
		"--tls-clients-ca", "ssl_cert_login_from": "--login-from", "management": "--http and --https"}

// Set changes an option by its name in rabbitmq.conf.
func (o *Options) Set(name, value string) error {
	if of, ok := aliases[name]; ok {
		name = of
	}
	s, ok := settings[name]
	if group, _, _ := strings.Cut(name, "."); !ok && flags[group] != "" {
		return fmt.Errorf("setting %q is not supported; use %s instead", name, flags[group])
	}
	if name == "consumer_disconnected_timeout" {
		return fmt.Errorf("setting %q is not supported; use the policy key consumer-disconnected-timeout instead "+
			"(see docs/rabbitmq/QUORUM-QUEUES.md#unreachable-consumers)", name)
	}
	if !ok {
		accepted := slices.AppendSeq(slices.Collect(maps.Keys(settings)), maps.Keys(aliases))
		return protocol.UnknownSetting(name, accepted, "docs/rabbitmq/COMPATIBILITY.md")
	}
	if !s.set(o, strings.TrimSpace(value)) {
		return fmt.Errorf("invalid %s %q: must be %s", name, value, s.valid)
	}
	return nil
}

// number parses an integer within a range.
func number(to *int, v string, low, high int) bool {
	n, err := strconv.Atoi(v)
	*to = n
	return err == nil && n >= low && n <= high
}

// orNone turns 0, which selects the default in Options, into -1 for none.
func orNone(n *int) bool {
	if *n == 0 {
		*n = -1
	}
	return true
}
