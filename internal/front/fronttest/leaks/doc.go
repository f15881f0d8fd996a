// Package leaks detects goroutines that outlive a test. Call [None] in a single test, or [Main] from TestMain.
package leaks
