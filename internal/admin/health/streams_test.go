package health

import (
	"testing"

	"trine/internal/core"
)

func TestKafkaPartitionIsNotReportedAsAMirror(t *testing.T) {
	for name, want := range map[string]string{"kafka/clicks/0": "insync", "amqp/q/%2F/jobs": "mirror"} {
		st := &core.Stream{Definition: core.Definition{Name: name, Policy: core.InSync(1, 1, core.FlushLazy)}}
		if got := describeAll(1, []*core.Stream{st}, nil, nil)[0].Mode; got != want {
			t.Errorf("%s has the mode %q, want %q", name, got, want)
		}
	}
}
