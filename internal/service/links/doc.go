// Package links runs the links from this cluster to other clusters and brokers: a standby cluster, or a migration from
// Kafka or RabbitMQ. It stores their definitions, runs each link on one node, and passes status requests and commands
// to that node. What a link does is up to the [Driver] of its kind.
//
// Connections between the nodes of one cluster are in package link.
package links
