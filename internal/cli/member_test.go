package cli

import (
	"strings"
	"testing"

	"trine/internal/admin"
)

func TestGrowingDataIsNotDrainProgress(t *testing.T) {
	before := admin.Leaving{Copies: 2, Held: 2, Bytes: 100}
	if drainProgressed(&before, &admin.Leaving{Copies: 2, Held: 2, Bytes: 200_000}) {
		t.Error("client writes count as progress")
	}
	if !drainProgressed(&before, &admin.Leaving{Copies: 1, Held: 1, Bytes: 100}) {
		t.Error("a replica that left does not count as progress")
	}
}

func TestBlockedDrainSuggestsTheRemedyForEitherWording(t *testing.T) {
	const fewer, force, free = "--fewer-replicas", "trine node remove 3 --force", "free up"
	for reason, hint := range map[string]string{
		"replication factor is 3, but the replica count would drop to 2; no other node can host a replica": fewer,
		"it asks for 3 copies and would have 2: no other node can take one":                                fewer,
		"waiting for node 3, which has the last complete replica":                                          force,
		"it waits for node 3, where its last complete copy is":                                             force,
		"not enough disk space: node 4 needs 6 MiB more for a replica of 16 MiB":                           free,
		"too few replicas are available":                                                                   "",
	} {
		text := new(leave).stuck(&admin.Leaving{Node: 3, Held: 1, Stuck: []admin.Stuck{{Stream: "kafka/t/0", Why: reason}}}).Error()
		if strings.Contains(text, fewer) != (hint == fewer) || strings.Contains(text, force) != (hint == force) ||
			strings.Contains(text, free) != (hint == free) {
			t.Errorf("want hint %q, got:\n%s", hint, text)
		}
	}
}
