package group

import "testing"

func TestPartitionClearsSignBitOfJavaHash(t *testing.T) {
	for name, want := range map[string]int32{ // as Java says: (name.hashCode() & 0x7fffffff) % 50
		"g": 3, "orders-service": 17, "größe": 7, "queue-🐇": 2, "polygenelubricants": 0,
	} {
		if got := Partition(name, 50); got != want {
			t.Errorf("%s: %d, not %d", name, got, want)
		}
	}
}

func TestMemberIDSuffixIsAUUID(t *testing.T) {
	if got := Suffix([16]byte{0: 1, 4: 2, 6: 3, 8: 4, 10: 5, 15: 0xff}); got != "01000000-0200-0300-0400-0500000000ff" {
		t.Errorf("got %s", got)
	}
}
