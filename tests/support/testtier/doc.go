// Package testtier tells tests which of the three test tiers is running.
//
//   - The short tier, go test -short ./..., omits the tests that call [Slow].
//   - The quick tier, make test or go test ./..., needs only Go and no privileges.
//   - The full tier, make test-full, adds the test files that start with "//go:build full": those that need other
//     programs, privileges or the git history, and those that take longer than about ten seconds.
//
// Do not skip a test because something is missing. Put it in the full tier and let it fail there.
package testtier
