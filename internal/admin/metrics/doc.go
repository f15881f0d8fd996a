// Package metrics defines every Prometheus metric whose name starts with "trine_". The metrics that imitate other
// brokers and their exporters are in the protocols' folders.
//
//	/metrics           Runtime, Health, Storage and Metrics.Node: a few hundred lines, however much the node stores
//	/metrics/streams   Metrics.Streams: one series for each queue, topic and group
//
// A node reports only the traffic of its own clients and the backlog of what it leads, so the values of all nodes
// can be summed.
package metrics
