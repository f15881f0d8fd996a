// Command bench compares Trine's performance with that of RabbitMQ, Kafka, RocketMQ and Mosquitto. Start it with bench/run,
// which builds it and the broker, and ensures that only one benchmark runs on the machine. docs/reference/BENCHMARKS.md has
// the results. Start reading at main.go.
//
// Each comparison uses the same client and options for both brokers. It runs Trine, the other broker (the "peer")
// twice, and Trine again, with only one broker running at a time (comparison.go). The main result is the broker's CPU
// time per message: the user and system time of all its processes, divided by the messages
// acknowledged in the same period. The CPU time of the whole machine, less the client's, is reported next to it, because
// a broker can leave work to kernel threads (load.go).
//
// The peer's runs are repeated while its result improves, and the last two count (warmup.go). With -comparisons, all
// rows are compared in several rounds, and the report shows the median (median.go).
//
// Most loads run until the measurement ends. A first read of a backlog is instead measured from its first message to
// its last (load.once). Rows with TLS use a self-signed certificate and the same cipher for both brokers (tls.go).
// LavinMQ is an optional peer, whose binary the environment variable LAVINMQ specifies (lavinmq.go).
// Trine is configured to flush exactly when the peer does, unless a row or -trine-defaults specifies otherwise (flushmode.go).
// The MQTT rows are in mqtt.go and mqttidle.go.
//
// # Availability
//
// The availability command runs package drill against Trine and the scripts in internal/drill/peers (availability.go).
// Its clusters mostly wait for timeouts, so several run at once, each in its own process and network namespace.
//
// Its subcommand slow instead uses the emulated machines of the cloud command, and degrades one of them (slow.go). The
// producers are in slowload.go, and slowstatus.go records what Trine's status shows. The subcommand busy applies heavy
// loads without a fault, and fails if a node is demoted (slowbusy.go).
//
// # Features
//
// The features command compares the CPU time of one feature at a time, at its usual size and at ten times that size.
// features.go lists the workloads. Each consists of rounds that fail unless the feature took effect.
//
// # Message sizes
//
// The sweep command compares the CPU time of each protocol from 100 bytes to the default maximum size (sweep.go). Like
// the table's rows for large messages, it uses publishers that wait for their consumers (roundtrip.go).
//
// # Neighbors
//
// The neighbors command measures how much one heavy job delays other clients, on three nodes with the default failure
// timeout:
//
//	bench/run neighbors                                        # all jobs of neighborsjobs.go
//	bench/run -only trine -profile /tmp/profiles neighbors large   # keep the CPU profiles and execution traces
//
// A probe sends 250 messages per second through a quorum queue, and another through a Kafka topic (neighborsprobe.go).
// They run alone for half of -span, and then beside the job until it ends, but for at least -span. The job's clients
// run in a process with the lowest priority (neighborsgenerator.go). RabbitMQ runs the AMQP and MQTT jobs beside the
// queue's probe, and Kafka runs the Kafka jobs beside the topic's. The longest step of an event loop is taken from
// execution traces of all nodes, so the results include the cost of tracing (neighborswatch.go).
//
// # Cloud volumes
//
// The cloud command runs each broker on the emulated machines of package internal/launch/cloud. cloud.go lists the rows:
//
//	bench/run cloud                                     # all rows, three runs for each broker
//	bench/run cloud -only trine -fs xfs rejoin backlog  # one row, and the four with that prefix
//
// Each run has new volumes and a new cluster, and Trine's runs alternate with the peer's. The limits are lifted while a
// run is set up. Producers with a rate are open loops, so a latency counts from when the message was due (cloudflow.go).
// Rates and latencies cover the span after the warm-up. Bytes and operations per message cover the whole load, including
// the pages that are dirty at its end, and for backlogs also the copies that the broker makes afterward (cloudload.go).
// The rows that restart nodes or add replicas are in cloudrecovery.go, and single operations in cloudoperations.go.
// cloudstreams.go has the producers of many streams, cloudshapes.go draws such workloads from a seed, and cloudcold.go
// measures a start and a replay without the page cache.
//
// # Failover
//
// The failover command fills three nodes with one workload of failoverworkloads.go, kills a node, and restarts it:
//
//	bench/run -only trine failover priorities        # with an empty queue, and with ten million messages
//	bench/run failover -n 1000,50000 groups          # two sizes, beside Kafka
//
// A wait is the longest time between two successes of a probing client, so it includes that client's pause of 2 or 20 ms.
// The longest step of a restarted node counts from the time at which it is ready. The peers have smaller default sizes.
//
// # Console
//
// The console command times the web console's lists and search on a cluster with many queues and clients (console.go).
// consoleViews repeats the requests of the console's pages, so update it when a page loads something else.
//
// # Serial sections
//
// A serial section is work that only one goroutine can run at a time. The ceiling command finds the busiest one:
//
//	bench/run ceiling                                          # all workloads, 20 s each
//	bench/run -profile /tmp/profiles ceiling -for 60s kafka    # one workload; keep the profiles and traces
//
// A node divides its work according to its number of cores, so the benchmark configures the nodes for 16 cores, or for
// the number in -cores. It records a CPU profile and an execution trace of each node at the same time, so that each
// sample has a stack, a goroutine and trace regions. It counts each sample toward every section that it occupies
// (sections.go):
//
//   - Each event loop, each disk writer, and the reader and the writer of each connection between nodes is a section.
//     The node marks these sections with trace regions, so a sample counts toward the right one, whichever goroutine
//     runs it.
//   - Each of these sections has a goroutine of its own. All work of that goroutine, and of any goroutine that replaces
//     it, counts toward the section.
//   - The exclusive step stops all event loops, so it counts toward every loop.
//   - Every other goroutine is a section too, and is named after its entry function. A new goroutine appears without a
//     change to the benchmark.
//   - If a goroutine runs another section, the time counts toward both. The shares can therefore add up to more than
//     100%.
//   - Samples in the Go scheduler and in the garbage collector's workers count only toward the node's total, because
//     that work runs on all cores. Samples in the tracer are discarded.
//
// Before its summary, the benchmark prints one table for each workload, with these columns:
//
//   - "instances" is the number of sections of this kind that had samples, and their combined share. The other columns
//     describe the busiest one.
//   - "node 1" to "node 3" are the section's share of that node's CPU time.
//   - "per message" is the section's CPU time on the node where it is highest, divided by the messages of the whole
//     cluster.
//   - "allows" is the cluster's rate at which the section would occupy one core.
//   - "main parts" is what the section spends its time on, such as Step, encoding, socket writes and checksums.
//
// A final line lists the CPU time spent holding other mutexes, which the table also includes. The benchmark finds these
// mutexes from the Lock and Unlock calls in the checkout's source code, so the binary must match the checkout. It adds
// up all instances of a mutex. The figure is therefore a limit for a mutex that exists once per node, such as
// "journal j.mu", but not for one that exists once per connection.
//
// The result is an estimate, for the following reasons:
//
//   - The profiler takes 100 samples per second of CPU time. The output gives the 95% confidence interval of the
//     highest share; four times the duration halves it.
//   - Only CPU time counts. A writer that waits for the disk reaches its limit earlier.
//   - Batch sizes and lock contention change with the rate and the number of cores.
//   - The benchmark reports the busiest of several instances, so random variation makes a short run's share too high.
//   - Nodes that are configured for more cores than the machine has spend more time in the scheduler, and process
//     smaller batches.
package main
