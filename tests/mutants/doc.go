// Mutants measures whether the tests notice bugs. `make mutants` runs it; see CONTRIBUTING.md.
//
// A mutant is a small change to one expression. There are two kinds:
//
//   - A known bug (known.go) must be caught by the random seeds of the simulator.
//   - A generated mutant comes from Gremlins (generate.go). A sample of them is tested, and the tests of the mutated
//     packages and of the simulator must catch 95% of those that are not listed in equivalent.txt.
//
// Compiling the simulator for each mutant would take hours. All mutants are therefore compiled into the same test
// binaries, each behind a switch (instrument.go and package mutation). An overlay keeps the source tree unchanged.
// search.go then looks for a test that fails when only one switch is on.
package main
