// Command trine is the Trine message broker and its command line tool. This package only assembles the command tree:
// internal/server runs a node, and internal/cli manages a running cluster.
//
// The tests here run the complete program, as scripts in testdata or with real clients.
package main
