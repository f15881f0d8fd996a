package main

import (
	"os"
	"path/filepath"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/spf13/pflag"

	amqp "trine/internal/protocol/amqp/setup"
	kafka "trine/internal/protocol/kafka/setup"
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

// TestAQueueOfALoneNodeIsPurged: there is nobody whom its leader could ask what is held.
func TestAQueueOfALoneNodeIsPurged(t *testing.T) {
	p := startOn(t, "127.0.65.2")
	conn, err := amqp091.Dial("amqp://guest:guest@" + p.at["amqp"] + "/")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ch.QueueDeclare("q", true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	if err := ch.Publish("", "q", false, false, amqp091.Publishing{Body: []byte("x")}); err != nil {
		t.Fatal(err)
	}
	for _, want := range []int{1, 0} {
		if n, err := ch.QueuePurge("q", false); n != want || err != nil {
			t.Errorf("%d messages purged, wanted %d: %v", n, want, err)
		}
	}
}
