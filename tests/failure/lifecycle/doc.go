// Package lifecycle tests a cluster's life: the procedures of docs/operate, one after another on the same cluster.
//
// A seed selects the first cluster and ten procedures (procedures_test.go), and interrupts some of them with a kill.
// Each row (rows_test.go) is a feature of a protocol. A flow uses one row's queue or topic with a producer and a
// consumer, and records its messages in a ledger (flow_test.go). After each procedure, the status must become OK, and
// both the existing flows and new ones must work. At the end, each node is killed in turn. Start with life_test.go.
package lifecycle
