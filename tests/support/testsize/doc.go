// Package testsize lets a test use a larger workload in CI and in the release check. It does not decide which tests
// run; the table in tests/runner does.
package testsize
