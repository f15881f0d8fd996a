//go:build full

package rocketmq

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"trine/internal/protocol/rocketmq/httpapi"
	"trine/internal/protocol/rocketmq/topology"
	"trine/tests/support/nodes"
	"trine/tests/support/sequence"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

var subject = sequence.Subject{
	Generate:   generate,
	Open:       open,
	Rules:      rules,
	Account:    account,
	Drain:      drainCommands,
	Flags:      []string{"--rocketmq-settings", "messageDelayLevel=" + delayLevels},
	Parallel:   50,
	ChangeMode: changeMode,
}

func TestSequencesSurviveFaults(t *testing.T) { subject.CompareUnderFaults(t, 12) }

func TestRulesExcuseNoLoss(t *testing.T) {
	subject.CheckRulesExcuseNoLoss(t, "testdata/rules/losses.txt")
}

func TestRecordedSequences(t *testing.T) { subject.Replay(t, "testdata/*.txt") }

// changeMode changes the scripts' broker from DLedger to a master with synchronous slaves, or back.
func changeMode(t *testing.T, c *nodes.Cluster) {
	const path = "trine/v1/rocketmq/brokers"
	broker := func() httpapi.Broker {
		var list httpapi.BrokerList
		nodes.Check(t, c.API("GET", "guest:guest", path, nil, &list))
		return list.Items[0]
	}
	change := httpapi.BrokerChange{Mode: topology.ModeDLedger}
	if broker().Mode == topology.ModeDLedger {
		change = httpapi.BrokerChange{Mode: topology.ModeStrict, Replicas: new(3), Promote: new(true)}
	}
	nodes.Check(t, c.API("PATCH", "guest:guest", path+"?name=broker-1", change, nil))
	nodes.Poller{Timeout: 2 * time.Minute, Interval: 100 * time.Millisecond}.Eventually(t, func() error {
		if b := broker(); b.Mode != change.Mode || len(b.Warnings) > 0 {
			return fmt.Errorf("%s has the mode %s, want %s: %s", b.Name, b.Mode, change.Mode, strings.Join(b.Warnings, "; "))
		}
		return nil
	})
}
