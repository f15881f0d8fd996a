package migration

import (
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/settings"
)

func TestSettingsIncludeDifferingDefaults(t *testing.T) {
	broker, err := settings.NewBroker(nil, nil, map[string]string{"min.insync.replicas": "2"})
	if err != nil {
		t.Fatal(err)
	}
	var configs []kmsg.DescribeConfigsResponseResourceConfig
	for source, values := range map[kmsg.ConfigSource]map[string]string{
		kmsg.ConfigSourceDynamicTopicConfig: {"cleanup.policy": "delete", "leader.replication.throttled.replicas": "0:1",
			"vendor.setting": "1", "remote.storage.enable": "true"},
		kmsg.ConfigSourceStaticBrokerConfig: {"retention.ms": "-1", "min.insync.replicas": "1"},
		kmsg.ConfigSourceDefaultConfig:      {"compression.type": "producer", "message.format.version": "3.0-IV1"},
	} {
		for name, value := range values {
			configs = append(configs, kmsg.DescribeConfigsResponseResourceConfig{Name: name, Value: &value, Source: source})
		}
	}
	values, warnings := convertSettings(broker, "orders", configs)
	if want := map[string]string{"cleanup.policy": "delete", "retention.ms": "-1"}; !maps.Equal(values, want) || len(warnings) != 2 {
		t.Errorf("got %v and the warnings %q, want %v and two warnings", values, warnings, want)
	}
}
