// Package fronttest implements the broker API of package front in memory, for tests of front ends. A [Broker] uses
// the production code for record batches, producer state and queues, but has no disk, network or replication.
//
//	b := fronttest.New() // the clock moves only with Advance; or pass fronttest.RealTime()
//	defer b.Close()
//
// As in a real node, one goroutine processes all calls in order and runs all callbacks. A callback never runs inside
// the call that requested it.
package fronttest
