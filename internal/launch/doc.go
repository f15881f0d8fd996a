// Package launch starts and controls nodes as child processes on this machine. It serves `trine dev`, the drills, the
// benchmarks and the end-to-end tests.
//
// A Process is one restartable child with a log file, a Cluster is a group of them, and a Node builds the command
// line of `trine serve`. The package uses only flags and HTTP routes that every release has, because drills and tests
// also start older binaries.
//
// Each child has its own process group, so Ctrl-C reaches only the parent. On Linux, a child also ends when its
// parent dies; on other systems, the parent must stop it.
package launch
