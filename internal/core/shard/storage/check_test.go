package storage_test

import (
	"slices"
	"strings"
	"testing"

	"trine/internal/core/shard/shardtest"
	"trine/internal/core/shard/storage"
)

func TestCheckReportsEachViolation(t *testing.T) {
	for want, violate := range storage.Violations {
		n := shardtest.NewNode(t, 3)
		r := n.Follower(mirror, 2, 1, 3)
		r.Submit(entries(1))
		replicas := slices.Values([]*storage.Replica{r.Replica})
		equal(t, "error before the violation", n.Writer.Check(replicas), nil)
		violate(r.Replica)
		if err := n.Writer.Check(replicas); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want one that contains %q", err, want)
		}
	}
}
