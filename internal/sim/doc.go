// Package sim is the deterministic cluster simulator. It runs the production shards and journals of a whole cluster
// in one goroutine, with simulated clocks, disks and network. The same seed always produces the same trace. Only its
// own tests use it; start with [Run] and [World].
//
//	event heap ─▶ node: shard.Step ─▶ turn ─┬▶ disk (journal on MemFS), later a Flushed event
//	      ▲                                 ├▶ network (encoded by link), later a Message event
//	      │                                 ├▶ clients: responses, deliveries
//	      └────── faults, from the seed ◀───┘   and the timer
//
// A run has a safety phase, in which anything may fail, and a liveness phase, in which all faults end and the
// surviving nodes must serve clients again. A [Plant] is a deliberate bug that proves that the checks can fail.
//
// Two further checks use permanent faults. [RunLiveness] requires a healthy majority to serve clients while the
// other nodes stay broken. [RunStatus] compares each node's predictions with the real effect of losing a node or a
// zone. [RunSaturated] loads links to 90 %, and restarts a follower. To trace one seed:
//
//	SIM_SEED=17 SIM_TRACE=1 go test -run SeedsStayAvailable ./internal/sim
//
// Links can have a bandwidth, a latency, and loss that depends on the size of a packet, its direction or its
// connection: path.go has the model, and network.go its settings. Only network seeds draw them (pathfaults.go), so that
// the other seeds keep their traces. In the liveness check, network seeds also aim their faults at one stream (aim.go).
//
// [RunConfiguration] draws clusters and policies of every valid kind, and tests the production status in both
// directions. Its checks are in status.go, and other seeds use them too.
//
// [RunOverloaded] has many streams on slow nodes, whose steps take time in proportion to their work (cpu.go).
//
// [RunSlowNodes] combines a slow volume, link or CPU with an uneven load. Only a slow node may lose its roles.
// slowconditions.go has its faults and loads.
//
// [RunTiering] adds a model of the bucket (bucket.go) and the production tier service. tieraudit.go has its rules.
//
// [RunMoves] combines that with small disks, and with repairs, drains and rebalancing. moveaudit.go has its rules.
//
// [RunStandby] runs two clusters on one clock, with the production standby link between them. Its files begin with
// "site": sitehost.go, sitewan.go and siterules.go adapt the link, siteoperator.go switches, promotes and rejoins,
// siteaudit.go checks the running standby, and siteverify.go checks the outcome of each operation.
package sim
