// Package manage tests the commands for RocketMQ's topics, groups and brokers, for transactions and for share groups
// against a three-node cluster with real clients.
package manage
