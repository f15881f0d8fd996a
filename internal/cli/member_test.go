package cli

import (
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
