// Runner selects and runs all of Trine's tests. The Makefile builds it as bin/testrunner; see tests/README.md.
//
// table.go assigns every test to a part, and every part to the quick, CI or release tier. tree.go finds the tests in
// the source, and plan.go applies the table to them. run.go runs a part, and report.go collects results and times.
//
// release.go is the release check. key.go decides how long a result stays valid, rotation.go chooses the long parts,
// journal.go stores the results, and process_linux.go ensures that no process outlives its part.
package main
