// Package topics provides `trine topic` ([Topic]), which manages the topics of Kafka and RocketMQ, and reads and
// writes their messages.
package topics
