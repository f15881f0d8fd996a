// Package churn tests that a cluster does not age when clients come and go.
//
// Each kind of churn repeats a cycle that creates something and then deletes or abandons it. The test runs N cycles of
// each kind, and then 10 N more. It fails if the second run leaves more memory, goroutines or disk space in use, or if
// its last cycles allocate or write much more than its first ones. Memory is compared for each allocation site, so a
// failure names the code that leaks. Start with churn_test.go.
//
//	CHURN_N      N; the default of 12 finds a site that leaks 150 bytes per cycle; smaller leaks and growing logs need more
//	CHURN_NODES  the size of a cluster; the default is 1
//	CHURN_KINDS  a regular expression that selects kinds by name
package churn
