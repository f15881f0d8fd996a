// Package oauthtest signs OAuth tokens for unit tests of the packages that accept them. Start with [New].
// The tests in tests/security/oauth use a real identity provider instead.
package oauthtest
