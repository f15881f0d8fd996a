package admin

import (
	"testing"

	"trine/internal/protocol/rocketmq/topology"
)

func TestTopicChangeKeepsConcurrentChangesOfOtherFields(t *testing.T) {
	base, current := &topology.PartDoc{Read: 1, Write: 1, Perm: 6}, &topology.PartDoc{Read: 2, Write: 2, Perm: 4}
	for asked, want := range map[topology.Wish]topology.Wish{
		{Read: 8, Write: 8, Perm: 6}: {Read: 8, Write: 8, Perm: 4},
		{Read: 1, Write: 1, Perm: 0}: {Read: 2, Write: 2, Perm: 0},
	} {
		if got := rebase(asked, base, current); got != want {
			t.Errorf("%+v became %+v, want %+v", asked, got, want)
		}
	}
}
