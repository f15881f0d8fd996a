// Package groups provides `trine group` ([Group]), which manages the consumer groups of Kafka and RocketMQ and
// resets their offsets.
package groups
