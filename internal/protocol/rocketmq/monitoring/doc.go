// Package monitoring reports the outages of brokers, and serves the metrics of rocketmq-exporter under the same names.
//
// # Invariants
//
//   - As with rocketmq-exporter, the metrics of each node cover the whole cluster.
//   - A sum over a topic's queues is omitted if one of them is unknown, so that it never appears to drop.
package monitoring
