// Package matrix is the harness of tests/failure/copies, tests/failure/connected and tests/failure/settings.
//
// In a matrix, a column does something to a cluster, and a row uses clients to check one feature. All rows of a column
// run at the same time on the same cluster. A [Schedule] keeps them in step with the column, and gives each of them a
// [Cell] that checks its results. A cell may differ from the others in its row only as its [Exceptions] say.
// A column also checks the cluster's status, with [AwaitStatus].
package matrix
