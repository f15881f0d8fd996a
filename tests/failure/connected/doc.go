// Package connected tests what connected clients see while a node pauses, lags, is cut off or has a full disk.
//
// The tests form a matrix. A row (rows_test.go) is something that a connection holds, or an administrative operation. A
// column (columns_test.go) disturbs one node of a cluster with the default failure timeout, and then ends the
// disturbance. Each row runs twice: in COLUMN/ROW/client its client uses the disturbed node, and in COLUMN/ROW/leader
// that node leads its queue or topic. All cells of a column run at the same time on the same cluster.
//
// The clients behave like ordinary applications. They use their libraries' defaults, and subscribe again only after
// their connection has closed, so a subscription that the broker forgets fails the cell. The column "control" disturbs
// nothing. A cell may differ from it only as exceptions_test.go and the manual say.
package connected
