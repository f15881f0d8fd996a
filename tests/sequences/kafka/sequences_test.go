//go:build full

package kafka

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/tests/support/nodes"
	"trine/tests/support/sequence"
)

func TestMain(m *testing.M) { os.Exit(nodes.Main(m.Run)) }

// settings apply to both brokers. Members do not expire, leaders move only in a fault, and the default assignor is the
// one whose result Kafka defines.
var settings = []string{
	"auto.leader.rebalance.enable=false",
	"group.consumer.assignors=range,uniform",
	"group.consumer.max.session.timeout.ms=1800000",
	"group.consumer.session.timeout.ms=1800000",
	"group.initial.rebalance.delay.ms=0",
	"group.share.max.record.lock.duration.ms=1800000",
	"group.share.max.session.timeout.ms=1800000",
	"group.share.record.lock.duration.ms=1800000",
	"group.share.session.timeout.ms=1800000",
}

// newSubject returns the subject for all kinds of scripts. Compaction takes a minute, so it is optional.
func newSubject(compaction bool) *sequence.Subject {
	generate := func(s *sequence.Source) []string {
		switch n := s.IntN(100); {
		case n < 35:
			return generateRecords(s)
		case n < 75:
			return generateGroups(s)
		case n < 95 || !compaction:
			return generateShares(s)
		}
		return generateCompaction(s)
	}
	var flags []string
	for _, setting := range settings {
		flags = append(flags, "--kafka-settings", setting)
	}
	return &sequence.Subject{Generate: generate, Open: open, Rules: rules, Account: account, Drain: drainCommands,
		Flags: flags, ChangeMode: changeMode, Parallel: 75}
}

// changeMode changes the scripts' topics from in-sync replicas to Raft.
func changeMode(t *testing.T, cluster *nodes.Cluster) {
	opened := nodes.Must(open(sequence.Broker{Hosts: cluster.Hosts}, ""))(t)
	defer opened.Close()
	c := opened.(*session).client
	var changed []string
	for _, topic := range call[*kmsg.MetadataResponse](c, route{}, 12, &kmsg.MetadataRequest{}).Topics {
		if !topic.IsInternal {
			c.configure(kmsg.ConfigResourceTypeTopic, *topic.Topic, map[string]string{"trine.mode": "majority"})
			changed = append(changed, *topic.Topic)
		}
	}
	eventually(func() error {
		var status nodes.Status
		err := cluster.API("GET", "guest:guest", "trine/v1/streams", "", &status.Streams)
		for _, stream := range status.Streams {
			for _, name := range changed {
				if strings.Contains(stream.Name, name) && (stream.Mode != "majority" || stream.Changing) {
					return fmt.Errorf("%s has the mode %s (changing: %t)", stream.Name, stream.Mode, stream.Changing)
				}
			}
		}
		return err
	})
}

// TestSequencesSurviveFaults includes compaction only if the environment specifies the seeds.
func TestSequencesSurviveFaults(t *testing.T) {
	newSubject(os.Getenv("SEQUENCE_SEEDS") != "").CompareUnderFaults(t, 16)
}

func TestRulesExcuseNoLoss(t *testing.T) {
	newSubject(false).CheckRulesExcuseNoLoss(t, "testdata/rules/losses.txt")
}

func TestRecordedSequences(t *testing.T) { newSubject(false).Replay(t, "testdata/*.txt") }
