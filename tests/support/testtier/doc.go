// Package testtier assigns tests to the three test tiers.
//
//   - The short tier, go test -short ./..., omits the tests that call [Slow].
//   - The quick tier, make test-go or go test ./..., needs only Go and no privileges. make test runs a part of it.
//   - The full tier, make test-full, adds the test files that start with "//go:build full": those that need other
//     programs, privileges or the git history, and those that take longer than about ten seconds.
//
// Do not skip a test because something is missing. Put it in the full tier and let it fail there.
package testtier
