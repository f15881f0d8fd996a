// Package churn tests that a cluster does not age when clients come and go.
//
// Each kind of churn has its own cluster, and repeats a cycle that creates something and then deletes or abandons it.
// The test runs N cycles and then 10 N more. It fails if the second run leaves more memory, goroutines or disk space in
// use, or if its last cycles allocate or write much more than its first ones. Start with churn_test.go.
//
//	CHURN_N        N; the default is 40
//	CHURN_NODES    the size of each cluster; the default is 1
//	CHURN_PROFILE  a directory for heap profiles of node 1, before and after the second run; they replace the checks
package churn
