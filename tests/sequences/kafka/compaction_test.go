//go:build full

package kafka

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/tests/support/sequence"
)

// noCompaction is a value of min.compaction.lag.ms that suspends compaction until a script asks for it.
const noCompaction = "86400000"

func generateCompaction(s *sequence.Source) []string {
	produce := func() string {
		return fmt.Sprint("produce t/0 count=", s.Between(1, 4), " key=", s.Pick("a b c ab bc abcd"), " time=", s.Pick("1 2 3 5 8"),
			s.Option("tombstone", 20, "true"), s.Option("codec", 30, "gzip lz4"))
	}
	choices := []sequence.Choice{
		{Weight: 4, Command: produce},
		{Weight: 1, Feature: "no key", Command: func() string { return "produce t/0" }},
		{Weight: 4, Feature: "idempotence", Command: func() string { return produce() + " by=i" + s.Option("repeat", 20, "1 2") }},
		{Weight: 5, Feature: "transactions", Command: func() string { return produce() + " by=" + s.Pick("x old") }},
		{Weight: 3, Feature: "transactions", Command: func() string { return "end " + s.Pick("x old") + " commit=" + s.Pick("true false") }},
		{Weight: 3, Command: func() string { return fmt.Sprint("fetch t/0 from=", s.IntN(25), " committed=", s.Pick("true false")) }},
		{Weight: 1, Feature: "trim", Command: func() string { return fmt.Sprint("trim t/0 offset=", s.IntN(10)) }},
	}
	create := "create t min.compaction.lag.ms=" + noCompaction + " min.cleanable.dirty.ratio=0 cleanup.policy=" + s.Pick("compact compact,delete")
	commands := []string{create}
	for range 2 {
		commands = append(commands, s.Commands(s.Between(8, 20), choices)...)
		commands = append(commands, "end x commit=true", "end old commit=false", "compact t/0", "fetch t/0")
	}
	return slices.Concat(commands, s.Commands(8, choices), []string{"fetch t/0 committed=true"})
}

// compact runs "compact TOPIC/PARTITION". It waits until the partition has no aborted or superseded record.
func (s *session) compact(c sequence.Command) {
	to := s.partition(c.Args[0])
	if end := s.listOffset(to, latest, 0); !s.succeeded(end.ErrorCode) || end.Offset != s.listOffset(to, latest, 1).Offset {
		return // an open transaction delays compaction
	}
	s.configure(kmsg.ConfigResourceTypeTopic, to.topic, map[string]string{"min.compaction.lag.ms": "0", "max.compaction.lag.ms": "100"})
	// Kafka applies settings after it reports them, and closes a segment only when a much later record arrives.
	time.Sleep(time.Second)
	s.serial++
	last := core.Record{Stamp: core.Stamp(time.Now().UnixMilli()), Key: fmt.Append(nil, "last", s.serial), Value: []byte("v")}
	s.sendBatch(to, record.Encode([]core.Record{last}, nil, 0), nil, 11)

	start := s.listOffset(to, earliest, 0).Offset
	eventuallyWithin(3*time.Minute, func() error {
		all, _ := s.read(to, start, 0, false)
		committed, _ := s.read(to, start, 1, false)
		keys := map[string]bool{}
		for _, r := range committed {
			keys[r.key] = true
		}
		if len(all) > len(keys) {
			return fmt.Errorf("the partition is not compacted: %v", all)
		}
		return nil
	})
	s.configure(kmsg.ConfigResourceTypeTopic, to.topic, map[string]string{"min.compaction.lag.ms": noCompaction, "max.compaction.lag.ms": noCompaction})
	time.Sleep(time.Second)
}
