// Releasecheck runs all checks of a release, and records their results for the commit. `make release-check` runs it;
// see CONTRIBUTING.md.
//
// parts.go lists the parts. main.go selects and runs them, journal.go stores and prints their results, and
// process_linux.go ensures that no process outlives its part.
package main
