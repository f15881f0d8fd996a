//go:build full

package protocols

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"trine/tests/migration/standby/site"
)

func TestRestartedStandbyServesReadsAndRefusesWrites(t *testing.T) {
	definitions := filepath.Join(t.TempDir(), "definitions.json")
	check(t, os.WriteFile(definitions, []byte(`{"vhosts":[{"name":"imported"}]}`), 0o600))
	primary := site.Start(t, site.Options{Nodes: 1})
	standby := site.Start(t, site.Options{Nodes: 1, Flags: []string{"--definitions", definitions, "--rocketmq-settings", "fileReservedTime=5"}})
	standby.Follow(t, primary, "--serve-reads")
	standby.Kill()
	standby.Restart(t)
	o := &takeover{from: primary, to: standby, name: "shared"}
	sharedTopic(t, o)
	refusesWrites(t, primary, standby)
	_, values := poll(t, kafka(t, standby, kgo.ConsumeTopics(o.name)), 1)
	equal(t, "Kafka records", values, []string{"before"})
	equal(t, "AMQP messages", readStream(t, standby, o.name, 1), values)
	equal(t, "RocketMQ messages", pull(t, standby, "broker-1", o.name, 1), values)
	expectQuiet(t, standby)
}
