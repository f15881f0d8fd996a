// Package metrics exports the AMQP front end's metrics under the names of RabbitMQ's Prometheus plugin, so that
// existing dashboards and alert rules work. [Metrics] has one method for each endpoint:
//
//	/metrics                    totals for this node (Sums)
//	/metrics/per-object         every queue, channel and connection (PerObject)
//	/metrics/detailed           selected families of those (Detailed)
//	/metrics/memory-breakdown   memory use by category (Memory)
//
// Dashboards sum over the nodes, so each value is reported once: a queue by its leader, and a connection and its
// consumers' activity by the node that it is connected to.
package metrics
