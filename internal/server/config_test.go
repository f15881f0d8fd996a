package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	kafka "trine/internal/protocol/kafka/setup"
	amqp "trine/internal/protocol/rabbitmq/setup"
)

func TestSettingsOfAFileAndOfFlagsHoldTogether(t *testing.T) {
	file := filepath.Join(t.TempDir(), "trine.toml")
	err := os.WriteFile(file, []byte("[amqp.settings]\nheartbeat = 30\nmax_message_size = \"2MB\"\n"+
		"[kafka.settings]\ngroup.max.size = 7\n\"auto.leader.rebalance.enable\" = false\n"), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	c, f := standard("127.0.0.1", 0), pflag.NewFlagSet("", pflag.ContinueOnError)
	c.flags(f)
	if err := f.Parse([]string{"--amqp-settings", "heartbeat=9,channel_max=3", "--kafka-settings=group.max.size=8,transaction.max.timeout.ms=1000"}); err != nil {
		t.Fatal(err)
	}
	if err := c.load(file, f); err != nil {
		t.Fatal(err)
	}
	for _, want := range []struct{ is, text string }{
		{of[*amqp.Settings](&c).Settings.String(), "channel_max=3,heartbeat=9,max_message_size=2MB"},
		{of[*kafka.Settings](&c).Settings.String(), "auto.leader.rebalance.enable=false,group.max.size=8,transaction.max.timeout.ms=1000"},
	} {
		if want.is != want.text {
			t.Errorf("%s, should be %s", want.is, want.text)
		}
	}
	if err := c.check(); err != nil {
		t.Error(err)
	}
}

// TestWrongKafkaListenersAreRefused before anything starts.
func TestWrongKafkaListenersAreRefused(t *testing.T) {
	for _, c := range []struct {
		listeners, told []string
		want            string
	}{
		{[]string{"OUT://:29092", "out://:39092"}, nil, "duplicate listener name OUT"},
		{nil, []string{"OUT://h:29092"}, "unknown listener OUT (configured listeners: PLAINTEXT)"},
		{[]string{"OUT:29092"}, nil, "expected NAME://host:port"},
		{[]string{"OUT_SSL://:29092"}, nil, "require --tls-cert and --tls-key"},
	} {
		now := preset()
		k := of[*kafka.Settings](&now)
		k.More, k.Told = c.listeners, c.told
		if err := now.check(); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v %v: %v, should say %q", c.listeners, c.told, err, c.want)
		}
	}
}

func TestMetricsListenersThatWouldShowNothingAreRefused(t *testing.T) {
	for want, set := range map[string]func(c *config){
		"a standalone NameServer":   func(c *config) { c.Roles, c.HTTP.Metrics = []string{roleNameServer}, "localhost:15692" },
		"requires a Kafka listener": func(c *config) { of[*kafka.Settings](c).Listen, c.HTTP.Kafka = off, "localhost:9308" },
	} {
		c := preset()
		if err := c.check(); err != nil {
			t.Fatal(err)
		}
		set(&c)
		if err := c.check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", want, err)
		}
	}
}
