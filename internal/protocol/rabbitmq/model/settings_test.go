package model

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
)

func TestSettingsAreThoseOfRabbitMQ(t *testing.T) {
	var o Options
	for name, value := range map[string]string{"heartbeat": "0", "max_channels_per_connection": "0", "frame_max": "64KB",
		"max_message_size": "32MiB", "consumer_timeout": "7200000", "handshake_timeout": "5000", "connection_max": "3",
		"default_queue_type": "quorum", "queue_leader_locator": "balanced"} {
		if err := o.Set(name, value); err != nil {
			t.Error(err)
		}
	}
	if o.Heartbeat != -1 || o.ChannelMax != 65535 || o.FrameMax != 64<<10 || o.MessageMax != 32<<20 ||
		o.AckTimeout != 2*3600*core.Second || o.Handshake != 5*time.Second || o.ConnsMax != 3 || o.QueueType != "quorum" ||
		o.Locator != "balanced" {
		t.Errorf("%+v", o)
	}
	if o.Set("consumer_timeout", "undefined") != nil || o.AckTimeout != -1 ||
		o.Set("connection_max", "infinity") != nil || o.ConnsMax != 0 {
		t.Errorf("%+v", o)
	}
	for _, c := range [][3]string{{"heartbeat", "70000", "from 0"}, {"heartbeat", "", "from 0"}, {"frame_max", "2MB", "to 1048576"},
		{"max_message_size", "1GB", "to 62914560"}, {"max_message_size", "99999999999999999999", "to 62914560"},
		{"channel_max", "1.5", "to 65535"}, {"consumer_timeout", "0", "a positive number"}, {"default_queue_type", "mirrored", "classic"},
		{"heart_beat", "7", "unknown setting \"heart_beat\" (did you mean \"heartbeat\"?)"},
		{"consumer_disconnected_timeout", "5000", "use the policy key"},
		{"loopback_users.guest", "false", "use --loopback-users"}} {
		if err := o.Set(c[0], c[1]); err == nil || !strings.Contains(err.Error(), c[2]) {
			t.Errorf("%s = %s: %v", c[0], c[1], err)
		}
	}
}

func TestEverySettingChangesAnOption(t *testing.T) {
	for name := range settings {
		changed := false
		for _, value := range []string{"8192", "5", "quorum", "balanced", "false", "true", "cancel_consumer"} {
			var o Options
			changed = changed || o.Set(name, value) == nil && !reflect.DeepEqual(o, Options{})
		}
		if !changed {
			t.Errorf("%s is accepted and changes nothing", name)
		}
	}
}

func TestLiveSettingsAreThoseThatChangeTheLimits(t *testing.T) {
	limits := func(o Options) Limits {
		var b Broker
		b.SetLimits(o)
		return *b.limits.Load()
	}
	for _, name := range slices.Concat(slices.Collect(maps.Keys(settings)), slices.Collect(maps.Keys(aliases)), LiveSettings()) {
		var o Options
		changes := o.Set(name, "8192") == nil && limits(o) != limits(Options{})
		equal(t, name+" is live", slices.Contains(LiveSettings(), name), changes)
	}
}

func TestSettingsAcceptExactlyTheirDocumentedValues(t *testing.T) {
	for _, row := range [][3]string{ // the name, valid values, and invalid ones
		{"heartbeat", "0 65535", "-1 65536"}, {"stream.heartbeat", "0 65535", "-1 65536"}, {"channel_max", "0 65535", "-1 65536"},
		{"session_max_per_connection", "1 65535", "0 65536"}, {"link_max_per_session", "1 4294967295", "0 4294967296"},
		{"frame_max", "4096 4kb 1MB", "4095 1025KB"}, {"stream.frame_max", "8192 63963136", "8191 63963137"},
		{"handshake_timeout", "1", "0"}, {"max_connections", "0 infinity", "-1 many"}, {"event_exchange.enabled", "true false", "yes"},
		{"quorum_queue.nack_counts_as_failure", "true false", "yes"}, {"quorum_queue.consumer_timeout_action", "close_channel cancel_consumer", "no"},
		{"queue_leader_locator", "client-local balanced", "random"}, {"event_exchange.vhost", "v", ""}, {"default_user", "u", ""},
		{"default_pass", "p", ""}, {"default_vhost", "v", ""}, {"quorum_queue.initial_cluster_size", "1 7", "0 8"},
		{"quorum_queue.property_equivalence.relaxed_checks_on_redeclaration", "true false", "yes"},
	} {
		for i, values := range row[1:] {
			for value := range strings.SplitSeq(values, " ") {
				equal(t, row[0]+" accepts "+value, new(Options).Set(row[0], value) == nil, i == 0)
			}
		}
	}
	var o Options
	for name, value := range map[string]string{"event_exchange.enabled": "true", "quorum_queue.nack_counts_as_failure": "false",
		"quorum_queue.consumer_timeout_action": "cancel_consumer", "stream.heartbeat": "0", "connection_max": "0", "channel_max": "7"} {
		equal(t, name, o.Set(name, value), nil)
	}
	equal(t, "options", []any{o.Events.Enabled, o.Quorum, o.StreamHeartbeat, o.ConnsMax, o.ChannelMax}, "[true {true true} -1 -1 7]")
}
