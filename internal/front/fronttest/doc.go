// Package fronttest implements the broker API of package front in memory, for tests of front ends. A [Broker] uses
// the production code for record batches, producer state and queues, but has no disk, network or replication.
//
//	b := fronttest.New() // the clock moves only with Advance; or pass fronttest.RealTime()
//	defer b.Close()
//
// One goroutine processes all calls in order, and callbacks run one at a time. A callback never runs inside the call
// that requested it. The race detector treats the callbacks of different streams as concurrent, as they may be in a
// real node.
package fronttest
