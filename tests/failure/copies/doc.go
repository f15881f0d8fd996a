// Package copies tests that everything a queue or topic remembers survives everything that copies or replaces it.
//
// The tests form a matrix. A row (rows_test.go) uses clients to build one kind of state, and later checks what these
// clients find. A column (columns_test.go) copies the state of a cluster, for example by a failover or a restore. All
// rows of a column run at the same time on the same cluster, and each cell is a subtest named COLUMN/ROW.
//
// A row has the same expectations in every column. The column "control" copies nothing, which shows that they are the
// results of a run without a copy. A cell may differ only as exceptions_test.go and the manual say.
package copies
