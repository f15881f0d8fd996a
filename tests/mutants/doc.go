// Mutants measures whether the tests notice bugs. `make mutants` runs it; see tests/README.md.
//
// A mutant is a small change to one expression or statement. There are two kinds:
//
//   - A known bug (known.go) must be caught by the random seeds of the simulator.
//   - A generated mutant (generate.go) changes an operator, drops a call or an assignment, or ignores an error. A sample
//     from each area (areas.go) is tested. Those that are listed in equivalent.txt do not count.
//
// Compiling the tests for each mutant would take hours. All mutants are therefore compiled into the same test
// binaries, each behind a switch (instrument.go and package mutation). An overlay keeps the source tree unchanged.
// search.go then looks for a test that fails when only one switch is on.
package main
