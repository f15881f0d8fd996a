//go:build full

package faults

import (
	"path/filepath"
	"strings"
	"testing"

	"trine/tests/support/nodes"
)

func TestBackupReadsReplicasWhileTheirLeaderIsDown(t *testing.T) {
	c := dev(t, 3)
	c.SetBroker(t, 1, "brokerRole=SYNC_MASTER")
	c.RocketTopic(t, "trades", 2, 1)
	p := c.RocketProducer(t, "traders")
	for _, text := range lines(0, 10) {
		nodes.RocketSend(t, p, nodes.RocketMessages("trades", text)...)
	}
	cl := kafka(t, c.Addresses("9092", 1))
	for _, mode := range []string{"in-sync", "majority"} {
		topic(t, cl, mode, mode)
		produce(t, cl, mode, lines(0, 10))
	}
	c.Until(t, 1, c.Whole)
	c.Do(t, "kill", 1)
	for _, host := range c.Hosts[1:] { // one of them has no replica of the RocketMQ topic
		out, _ := nodes.Trine("backup", "create", filepath.Join(t.TempDir(), "b.trinebackup"), "--http", host+":15672")
		if !strings.Contains(out, "3 topics, 0 queues, 30 messages") || !strings.Contains(out, "taken from a follower") {
			t.Errorf("through %s: %s", host, out)
		}
	}
}
