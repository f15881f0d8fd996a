package migration

import (
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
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

func TestOnlyAChosenFlushSettingIsCopied(t *testing.T) {
	const never = "9223372036854775807"
	broker, err := (&settings.Broker{SafeDefaults: true}).With(nil, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	for source, copied := range map[kmsg.ConfigSource]bool{kmsg.ConfigSourceDefaultConfig: false,
		kmsg.ConfigSourceStaticBrokerConfig: true, kmsg.ConfigSourceDynamicTopicConfig: true} {
		configs := []kmsg.DescribeConfigsResponseResourceConfig{{Name: "flush.messages", Value: new(never), Source: source}}
		if values, _ := convertSettings(broker, "orders", configs); (len(values) > 0) != copied {
			t.Errorf("%v: got %v", source, values)
		}
	}
}

func TestTieringIsCopiedOnlyIfThisClusterSupportsIt(t *testing.T) {
	configs := []kmsg.DescribeConfigsResponseResourceConfig{
		{Name: settings.RemoteStorage, Value: new("true"), Source: kmsg.ConfigSourceDynamicTopicConfig},
		{Name: "local.retention.ms", Value: new("1000"), Source: kmsg.ConfigSourceStaticBrokerConfig},
	}
	for _, c := range []struct {
		bucket string
		want   core.Tiering
	}{
		{"true", core.Tiering{Upload: true, LocalMs: 1000}},
		{"false", core.Tiering{}},
	} {
		broker, err := settings.NewBroker(nil, nil, map[string]string{settings.RemoteStorageSystem: c.bucket})
		if err != nil {
			t.Fatal(err)
		}
		values, warnings := convertSettings(broker, "orders", configs)
		if topic, err := broker.Topic(values); err != nil || topic.Keep.Tier != c.want || (len(warnings) == 0) != c.want.Upload {
			t.Errorf("%+v: got %v, %v and the warnings %q", c, values, err, warnings)
		}
	}
}
