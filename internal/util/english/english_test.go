package english

import (
	"testing"

	"trine/internal/core"
)

func TestFormats(t *testing.T) {
	for want, got := range map[string]string{
		"0 queues":         Count(0, "queue"),
		"1 queue":          Count(1, "queue"),
		"3118 queues":      Count(int64(3118), "queue"),
		"1 policy":         Count(1, "policy", "policies"),
		"2 policies":       Count(2, "policy", "policies"),
		"999":              Number(999),
		"-100":             Number(-100),
		"-1,234,567":       Number(-1234567),
		"node 2":           Nodes([]core.NodeID{2}),
		"nodes 2 and 3":    Nodes([]core.NodeID{2, 3}),
		"nodes 1, 2 and 3": Nodes([]core.NodeID{1, 2, 3}),
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
