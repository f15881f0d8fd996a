//go:build full

package kafka

import (
	"testing"

	"trine/tests/support/sequence"
)

func TestSequencesAgreeWithPeer(t *testing.T) {
	t.Setenv("KAFKA_VERSION", "4.2.0")
	var args []string
	// The additional settings only make Kafka faster.
	for _, setting := range append([]string{"log.cleaner.backoff.ms=500", "group.coordinator.append.linger.ms=0",
		"share.coordinator.append.linger.ms=0", "log.segment.delete.delay.ms=1000", "log.index.size.max.bytes=65536",
		"offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3", "share.coordinator.state.topic.num.partitions=3"}, settings...) {
		args = append(args, "-c", setting)
	}
	sequence.StartPeer(t, "kafka", args...)
	newSubject(true).CompareWithPeer(t, 300)
}
