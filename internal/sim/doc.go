// Package sim is a whole cluster in one goroutine: shards and journals as they are in
// production, over clocks, disks and a network that one seed decides.
//
//	heap of events ─▶ node: shard.Step ─▶ turn ─┬▶ disk (journal over MemFS), later Flushed
//	      ▲                                     ├▶ network (link's bytes), later Message
//	      │                                     ├▶ clients: answers, lends
//	      └───────── faults, by the seed ◀──────┘   and the timer
//
// A run has a safety phase, in which anything may fail, and a liveness phase, in
// which all faults end and the survivors must serve again. The same seed gives the
// same trace, byte for byte.
//
// Two further checks use faults that last. RunLiveness demands service from a healthy
// majority while the other nodes stay broken. RunStatus compares what every node predicts
// with what the loss of a node or a zone really does. To see what happens in one seed:
//
//	SIM_SEED=17 SIM_TRACE=1 go test -run SeedsStayAvailable ./internal/sim
package sim
