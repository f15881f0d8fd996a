// Package example shows what adding a protocol takes. It is not part of the program: line_test.go implements a small
// line-based protocol, and example_test.go registers it in a real node and checks that authentication, status,
// metrics, the console, sharing and backups work for it without any other change.
package example
