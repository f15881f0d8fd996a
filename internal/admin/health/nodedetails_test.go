package health

import "testing"

func TestCatchingUpKeepsTheReplicasThatLackMost(t *testing.T) {
	const count = 5 * lateMax
	var sum CatchingUp
	for i := range int64(count) {
		sum.add(&CatchingUp{Copies: 1, Worst: []LateCopy{{Records: i * 37 % count}}})
	}
	if sum.Copies != count || len(sum.Worst) != lateMax {
		t.Fatalf("counted %d replicas and listed %d, want %d and %d", sum.Copies, len(sum.Worst), count, lateMax)
	}
	for i, replica := range sum.Worst {
		if want := int64(count - 1 - i); replica.Records != want {
			t.Errorf("replica %d lacks %d records, want %d", i, replica.Records, want)
		}
	}
}
