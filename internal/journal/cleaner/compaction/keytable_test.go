package compaction

import (
	"testing"

	"trine/internal/journal/journaltest"
)

func TestKeysThatDifferOnlyInLengthOrInTheirLastByteHaveDifferentIDs(t *testing.T) {
	ids := map[keyID]bool{}
	for n := range 100 {
		ids[newKeyID(make([]byte, n))] = true
		ids[newKeyID(append(make([]byte, n), 1))] = true
	}
	journaltest.Expect(t, "IDs", len(ids), 200)
}
