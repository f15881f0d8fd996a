// Package brokers provides `trine broker` ([Broker]), which shows and changes the replication modes and settings of
// RocketMQ brokers.
package brokers
