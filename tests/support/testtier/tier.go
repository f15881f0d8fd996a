package testtier

import "testing"

// Slow skips the test under go test -short. Call it first in a test that takes longer than about a second.
// tests/quick finds these calls, and leaves most such tests to make test-go.
func Slow(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("too slow for -short")
	}
}
