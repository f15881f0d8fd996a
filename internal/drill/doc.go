// Package drill injects faults into a cluster under load, and counts the messages that its clients lost. It
// implements `trine drill`. Start with [Run] and series.go.
//
//	                     ┌───────────── repeated ─────────────┐
//	start the clients ─ set leader ─ baseline ─ fault ─ repair ─ in sync ── flush ─ read back ─ verdict
//
// A series starts three broker processes, which connect to each other through one [Proxy] for each ordered pair. It
// loads them with several modes at once (a "fleet"). One node leads all their streams, so each fault tests every
// mode. Each producer numbers its messages from 1, and records the responses in a [Ledger].
//
// At the end, everything is read back and compared with the ledger ([CheckLog], [CheckQueue]). An acknowledged
// message must be present, a rejected one must be absent, and one with an unknown outcome may be either. The verdict
// does not rely on anything that the broker reports about itself.
//
// A fault injection counts only if enough messages were acknowledged before it. A series counts only if the cluster
// became healthy again after each injection. modes.go lists what each mode guarantees under each fault, goals.go the
// target failover times, and fleet.go the whole matrix.
//
// Each protocol has a workload: kafka.go, amqp.go, amqp10.go, stream.go, mqtt.go and rocket.go. The RabbitMQ clients do
// not reconnect by themselves, so sessions.go does that for them. The RocketMQ clients come from package rocketclient.
// The tests also run the drills with Apache's Go client, which the binary does not link (rocketlibrary.go).
// The modes with Kafka transactions also send 10% of their Produce and EndTxn requests again, up to 2 s later.
//
// # Partial faults
//
// Partial faults (partial.go) break a disk, a link or a zone, and stay in place while clients are expected to
// continue. A consumer reads during the load (consumers.go), the ledger measures what clients experienced until the
// repair (impact.go), and status is polled for the cause (observer.go). These drills also run on larger clusters
// with zones (topology.go). The faults of the bucket use tiered topics, and add a reader of history (bucket.go).
//
// # Loss of a site
//
// [RunSiteLoss] (siteloss.go) tests a standby link between two clusters ([Sites]) under a load of all three protocols
// ([SiteLoad]). It measures the lag (sitelag.go), switches, kills the primary, promotes the standby and rejoins.
// siteverdict.go then accounts for every acknowledged message. The benchmarks use the same clusters and load.
//
// # Soak test
//
// [RunSoak] (soak.go) runs the workloads of all protocols for a long time, on nodes in network namespaces
// (soakcluster.go). A seed selects the cluster and a schedule of overlapping faults (soakschedule.go). In addition to
// the checks above, it limits the stops of each client (soakstops.go) and compares status with the faults that are in
// place (soakstatus.go).
//
// The workloads subscribe again after any trouble, which hides a broker that leaves a connection idle. The soak test
// therefore also has ordinary clients, which recover only when their connection closes (ordinary.go, ordinarykinds.go).
// changes.go checks that a change that one node has confirmed holds on the others. soakapplications.go runs both.
//
// # Other brokers
//
// The same drills run against other brokers, called "peers" (peer.go, rabbitpeer.go, rocketpeer.go): three processes
// of a program that the user specifies, with the same proxies and clients. RocketMQ's Java client runs in its own
// process, which receives commands as lines of text (rocketjava.go). Its consumers read during the load, so the
// delivery latency of acknowledged messages is measured too (readers.go). `bench/run availability` compares the
// brokers with default clients (availability.go).
//
// To add a fault, list it in Faults (modes.go) and implement it in inject.go or partial.go.
package drill
