// Package journaltest has the test data and assertions that the tests of the journal's components share. It depends
// only on package format, so that their internal tests can use it.
package journaltest
